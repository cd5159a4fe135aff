/* Rereads the file that contains a secret. The read runs on another thread, because a file system
 * may hang. A failed allocation does not abort the process. */
#ifndef FL_BASE_REREAD_H
#define FL_BASE_REREAD_H

struct fl_reread;

/* Reads the secret from `path`, on the background thread. It allocates *ret_secret, or fails and
 * writes a message to `why`, which has FL_FILE_WHY_BYTES. */
typedef int fl_secret_reader(const char *path, char **ret_secret, char *why);

/* Reads the secret and returns it, and the caller frees it. Returns NULL if the read has failed or
 * is still running. A running read is stored in `*reading`, so that a later call can collect its
 * result. Initialise `*reading` to NULL. */
char *fl_reread(struct fl_reread **reading, const char *path, fl_secret_reader *read);
/* For a caller that looks regularly, and must not wait. Returns the result of the read that the
 * previous call has started, or NULL, and starts the next read unless that one is still running. */
char *fl_reread_poll(struct fl_reread **reading, const char *path, fl_secret_reader *read);
void fl_reread_abandon(struct fl_reread **reading);

#endif
