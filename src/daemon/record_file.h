/* Preserves the node's record of holds across restarts, in the file `record` of its data directory.
 * The file is disposable: it is never synced, and an error on it does not stop the node. Only
 * background threads touch it, because any call on a file can hang. */
#ifndef FL_DAEMON_RECORD_FILE_H
#define FL_DAEMON_RECORD_FILE_H

#include "node/node.h"

/* Lets the node load the file, and saves its new lines until the process exits. Call it once,
 * before the event loop runs. */
void fl_record_file_attach(const char *directory, struct fl_node *node);

#endif
