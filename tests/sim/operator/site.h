/* Five hosts that run real members (raft/member.h) in virtual time, and clients that ask each host
 * for one lock. Unlike a region, a site assumes nothing about clusters: there may be none, or two.
 * Host i has the node ID i and the address "ni:1". */
#ifndef FL_TESTS_SIM_SITE_H
#define FL_TESTS_SIM_SITE_H

#include "../../crash/mem_disk.h"
#include "raft/member.h"

#define SITE_HOSTS  5
#define SITE_NAME   "site"
#define SITE_TTL_MS 2000

struct host {
    struct site *site;
    unsigned id;
    struct mem_disk *disk;
    struct fl_member *member; /* NULL: down */
    uint64_t server;
    bool is_cut_off;
    struct connection {
        uint64_t peer; /* 0: a free slot */
        struct host *to;
        bool is_up;
        uint64_t dial_ms;
        struct fl_buf frames, snapshot_header, snapshot; /* on their way */
    } connections[FL_MEMBERS_MAX];
    bool has_written;
    char written[FL_STORE_PATH_MAX];
    const char *loading;
    uint64_t loading_index;
    uint64_t opened_ms; /* of a session that has yet to ask for the lock; 0: none */
};

struct site {
    struct fl_random random;
    uint64_t now_ms;
    unsigned
        founders; /* hosts 1 to this one list each other; the rest list host 1 and themselves */
    unsigned auto_replace_ms;
    struct host hosts[SITE_HOSTS + 1]; /* [0] is not used */
    uint64_t grants, token, held_until_ms;
    const char *failure; /* the first one; NULL: none */
};

extern const char *const site_addresses[SITE_HOSTS + 1];
extern const uint64_t site_hash_key[2];

void site_init(struct site *site, uint64_t seed);
void site_deinit(struct site *site);
void site_run(struct site *site, uint64_t for_ms);
void site_require(struct site *site, bool holds, const char *failure);
uint64_t site_wall_ms(const struct site *site);

/* Each does nothing if the host is in that state already. */
void host_start(struct host *host);
void host_stop(struct host *host);
void host_wipe(struct host *host); /* stops it first */
void host_cut_off(struct host *host);

struct fl_store_config host_store_config(struct host *host);
void host_request(struct host *host, const struct fl_request *request);

#endif
