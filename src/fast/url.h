/* The URLs that providers of Redis hand out. */
#ifndef FL_FAST_URL_H
#define FL_FAST_URL_H

#include "fast/config.h"

#define FL_FAST_URL_FORM "redis[s]://[USER:PASSWORD@]HOST[:PORT][/DATABASE][?prefix=TEXT]"

/* Leaves only SCHEME://HOST:PORT of each URL in `list`. Moves the rest into `config`, which is a
 * copy, and into one of its logins. FL_E_INVALID: see `why`, which quotes nothing. FL_E_NOMEM. */
int fl_fast_urls_strip(char *list, struct fl_fast_config *config, struct fl_fast_login *login,
                       char *why);

#endif
