/* Finds misspelt environment variables of clients. */
#ifndef FL_BASE_CLIENT_VARIABLES_H
#define FL_BASE_CLIENT_VARIABLES_H

#define FL_CLIENT_VARIABLES_WHY_BYTES 256

/* Returns false, with a message in `why`, if a variable is nearly the name of a setting that has no
 * value otherwise. `given` lists the settings that the program passes itself, as in "endpoints ca",
 * because it may have read them from variables of its own. */
bool fl_client_variables_check(const char *given, char why[FL_CLIENT_VARIABLES_WHY_BYTES]);

#endif
