/* Calls for `fencelock access` and `fencelock team`. This header is not installed, and is no part
 * of the C API: programs use gRPC or HTTP, and admin.proto explains the fields. */
#ifndef FENCELOCK_TEAMS_H
#define FENCELOCK_TEAMS_H

#include <fencelock/admin.h>

struct fl_other_cluster {
    const char *name, *endpoints;
};
struct fl_access_info {
    const char *document;
    uint64_t serial;
    struct fl_other_cluster *others;
    size_t n_others;
};
struct fl_access_request {
    const char *document, *start;
    uint64_t replaces;
    bool dry_run;
};
/* Free the result of these two with fl_access_info_free(). */
FL_API int fl_get_access(struct fl_client *client, struct fl_access_info **ret,
                         struct fl_error_info *error);
FL_API int fl_set_access(struct fl_client *client, const struct fl_access_request *change,
                         struct fl_access_info **ret, struct fl_error_info *error);
FL_API void fl_access_info_free(struct fl_access_info *info);

struct fl_team_use {
    const char *name;
    uint64_t used, limit;
};
struct fl_team_secret {
    const char *id, *address;
    uint64_t expires_unix_s, unused_for_ms;
    bool was_used;
};
struct fl_team_item {
    const char *identity;
    struct fl_team_use *uses;
    struct fl_team_secret *secrets;
    size_t n_uses, n_secrets;
    uint64_t connections, memory_bytes;
    char *const *shortages;
    size_t n_shortages;
};
struct fl_team_listing {
    struct fl_team_item *items;
    size_t n_items;
    const char *next_page;
    uint64_t serial;
    bool only_own;
};
/* `page` is as in fl_list_sessions(). Free the result with fl_team_listing_free(). */
FL_API int fl_list_teams(struct fl_client *client, const char *page, struct fl_team_listing **ret,
                         struct fl_error_info *error);
FL_API void fl_team_listing_free(struct fl_team_listing *listing);

#endif
