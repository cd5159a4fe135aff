/* Page tokens: where a list continues. Opaque to clients, so the content may change: now it is a
 * version letter and the last key of the page, in hexadecimal digits. */
#ifndef FL_PROTOCOL_PAGE_H
#define FL_PROTOCOL_PAGE_H

#include "base/arena.h"
#include "core/machine.h"

#define FL_PAGE_DEFAULT 100u
#define FL_PAGE_MAX     1000u

char *fl_page_token(struct fl_arena *arena, struct fl_str last);
/* `out` has FL_NAME_MAX bytes. FL_E_INVALID: not a page token. An empty token is the first page. */
int fl_page_parse(const char *token, char *out, struct fl_str *ret_last);

/* The same for holds and waits of a session or a name. FL_E_INVALID for an empty token. */
char *fl_page_of_place(struct fl_arena *arena, struct fl_request_place place);
int fl_page_parse_place(const char *token, struct fl_request_place *ret_place);

#endif
