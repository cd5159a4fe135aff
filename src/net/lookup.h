/* Asynchronous DNS lookups, with a cache for the whole process.
 *
 * Name servers may respond late, or never. So each lookup has its own thread, which nothing waits
 * for: neither fl_loop_free(), nor exit(), nor a forked child. A host name has one lookup at a
 * time. If a connection attempt times out before the response, the next attempt uses it. Reconnects
 * work with cached addresses while name servers are down. */
#ifndef FL_NET_LOOKUP_H
#define FL_NET_LOOKUP_H

#include <netdb.h>
#include <stdatomic.h>
#include <stdbool.h>

#include "net/address.h"
#include "net/loop.h"

/* Shared and immutable. */
struct fl_addresses {
    struct addrinfo *first;
    atomic_uint refs;
};
void fl_addresses_unref(struct fl_addresses *addresses); /* NULL is fine */

struct fl_lookup;

/* Calls `done` on the loop's thread after the lookup. NULL: out of memory. */
struct fl_lookup *fl_lookup_begin(struct fl_loop *loop, const struct fl_address *address,
                                  void (*done)(void *ctx), void *ctx);
/* Fills the cache for "HOST:PORT" in the background, unless that was tried before. */
void fl_lookup_prepare(const char *endpoint);
/* Whether the cache has addresses. */
bool fl_lookup_is_cached(const struct fl_lookup *lookup);
/* Frees the lookup, and returns a reference to the latest addresses. NULL: there are none, and
 * *ret_error is the error of getaddrinfo(), or 0 if the lookup is still in progress. */
struct fl_addresses *fl_lookup_end(struct fl_lookup *lookup, int *ret_error);

#endif
