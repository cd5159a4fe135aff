/* Watches for other parts of the library. */
#ifndef FL_CLIENT_WATCH_H
#define FL_CLIENT_WATCH_H

#include "client/error_info.h"

#include <fencelock/admin.h>

/* As fl_watch(). */
int fl_watch__run(struct fl_client *client, const char *name, bool is_prefix, bool reports_restarts,
                  bool (*on_event)(void *ctx, const struct fl_watch_event *event), void *ctx,
                  struct fl_error_info *error);
/* As fl_watch_async(), which reports restarts. fl_cancel() and fl_watch_pause() find the watch by
 * `key`. */
int fl_watch__start(struct fl_client *client, const char *name, bool is_prefix,
                    void (*on_event)(void *ctx, const struct fl_watch_event *event),
                    fl_done_callback done, void *ctx, const void *key, struct fl_error_info *error);

#endif
