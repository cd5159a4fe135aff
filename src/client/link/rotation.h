/* Decides which secret a client sends to one cluster while its credential file changes.
 *
 * The client reads the file regularly. A new secret in it may be half written, not yet known to
 * this cluster, or another team's, and a session that resumed with such a secret would lose its
 * locks. So the client keeps its old secret, and tries the new one with two calls:
 *
 * 1. GetFeatures shows that the new secret is known and has not expired.
 * 2. A KeepAlive for the session shows that the new secret has the session's identity. A client
 *    without a session calls GetFeatures with the old secret instead, and compares the identities.
 *
 * After a success, the session and the watches continue on new streams of the same connections, so
 * the cluster sees no further use of the old secret. A refused trial is repeated after growing
 * pauses, and an unanswered one at the next read of the file. Only a secret that the cluster
 * refuses is replaced without a trial.
 *
 * Only for the loop thread. */
#ifndef FL_CLIENT_LINK_ROTATION_H
#define FL_CLIENT_LINK_ROTATION_H

#include <stdbool.h>
#include <stdint.h>

/* The time between two reads of the file. A change is noticed after two of these at most. */
#define FL_ROTATION_POLL_MS 2500

struct fl_cluster;

/* Call after each fl_credential_poll(). */
void fl_rotation__tick(struct fl_cluster *cluster, uint64_t now_ms);
/* Reads the file, and tries its secret at once if the session has another one. True: a trial is
 * running, and fl_cluster__trial_ended() follows. */
bool fl_rotation__try_now(struct fl_cluster *cluster);

#endif
