/* Mistakes in the FENCELOCK_ variables of clients, for the library and the tool. */
#ifndef FL_BASE_CLIENT_VARIABLES_H
#define FL_BASE_CLIENT_VARIABLES_H

/* Reports each variable that is nearly a setting, unless that setting has its variable too. Only
 * the first call in a process reports. A warning has no value in it. Allocates nothing. */
void fl_client_variables_check(void (*warn)(void *ctx, const char *warning), void *ctx);

#endif
