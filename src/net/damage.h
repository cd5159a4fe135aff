/* Logs the connections that are closed because data was damaged on its way. Without such a line, a
 * bad cable or network card shows only as reconnects and slow locks. */
#ifndef FL_NET_DAMAGE_H
#define FL_NET_DAMAGE_H

#include <stdint.h>

/* Each function logs at most one line per second, so that clients cannot crowd out the lines about
 * nodes. Any thread may call them. */
void fl_damage_log_client(const char *address, const char *why);
/* For the peer port. `node_id` is 0 for a gateway, or if the node is not known. */
void fl_damage_log_peer(uint64_t node_id, const char *address, const char *why);

#endif
