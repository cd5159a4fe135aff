/* Preserves the node's record of lost locks across restarts, in two files in its data directory.
 * The files are disposable: they are never synced, and an error on them does not stop the node.
 * Only background threads touch them, because any call on a file can hang. */
#ifndef FL_DAEMON_LOSS_FILES_H
#define FL_DAEMON_LOSS_FILES_H

#include "node/node.h"

/* Gives the node what the files contain, and saves its new lines until the process exits. Call it
 * once, before the event loop runs. */
void fl_loss_files_attach(const char *directory, struct fl_node *node);

#endif
