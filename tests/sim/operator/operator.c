/* An operator who errs: node commands, `init` and `restore` at any time, repeated, abandoned, at
 * wrong addresses and with any backup, while hosts stop, lose disks and are cut off. The lock never
 * has two holders, tokens rise, and in the end documented commands bring back five voters.
 *
 * The operator is right only about what no node can know: that the old majority has stopped before
 * a restore, and that there is no cluster if none of its members can reach the nodes of an `init`.
 *
 *     operator-sim FIRST COUNT   runs these seeds; a single one prints the logs
 *     operator-sim BUG           succeeds if a seed finds this seeded bug
 *     operator-sim               plays a story that few seeds find */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "../../seeded/bugs.h"
#include "base/alloc.h"
#include "base/assert.h"
#include "base/error.h"
#include "protocol/wire.h"
#include "raft/member_state.h"
#include "recovery/survivor.h"
#include "site.h"

#define ACTIONS       16
#define POLL_MS       500
#define PATIENCE_MS   60000
#define SEEDS_PER_BUG 500

struct shift {
    struct site site;
    bool has_lost_disks; /* since the cluster began */
    unsigned n_backups;
    struct backup {
        struct mem_disk *disk;
        uint64_t made_at_ms;
    } backups[ACTIONS + 1];
};

static unsigned draw(struct site *site, unsigned low, unsigned high)
{
    return (unsigned)fl_random_between(&site->random, low, high);
}

static struct host *find_leader(struct site *site)
{
    for (unsigned id = 1; id <= SITE_HOSTS; id++)
        if (site->hosts[id].member != NULL && leads(site->hosts[id].member))
            return &site->hosts[id];
    return NULL;
}

static bool knows_member(const struct host *host, uint64_t id)
{
    struct fl_member_list list = fl_member_list_of(host->member->engine);

    return fl_member_list_find(&list, id) != NULL;
}

static void start_all(struct site *site)
{
    for (unsigned id = 1; id <= SITE_HOSTS; id++) {
        site->hosts[id].is_cut_off = false;
        host_start(&site->hosts[id]);
    }
}

/* --- Commands --- */

/* With only the node ID, this is also the message of a removal. */
static void order(struct site *site, enum fl_request_type type, unsigned id, const char *address,
                  const char *role, unsigned replaces)
{
    Fencelock__V1__AddNodeRequest message = FENCELOCK__V1__ADD_NODE_REQUEST__INIT;
    struct host *leader = find_leader(site);
    struct fl_arena arena;

    if (leader == NULL)
        return;
    fl_info("operator", "to node %u: %s %u %s %s, replaces %u", leader->id,
            type == FL_REQ_ADD_NODE ? "add" : "remove", id, address, role, replaces);
    fl_arena_init(&arena);
    message.node_id = id;
    message.address = fl_arena_text(&arena, fl_str_from(address));
    message.role = fl_arena_text(&arena, fl_str_from(role));
    message.replaces = replaces;
    host_request(leader,
                 &(struct fl_request){
                     .type = type, .tag = 1, .body.packed = fl_wire_packed(&arena, &message.base)});
    fl_arena_deinit(&arena);
}

static void init(struct site *site)
{
    fl_info("operator", "init");
    for (unsigned id = 1; id <= site->founders; id++) {
        struct fl_handshake greeting = {0};

        fl_member_introduce(site->hosts[id].member, &greeting);
        greeting.forms = true;
        greeting.change = 0;
        fl_member_form(site->hosts[id].member, site->now_ms, &greeting);
    }
    site_run(site, FL_FORMATION_LISTEN_MS + POLL_MS);
}

static void back_up(struct shift *shift, const struct host *host)
{
    shift->backups[shift->n_backups++] =
        (struct backup){mem_disk_copy(host->disk), site_wall_ms(&shift->site)};
}

static bool is_minority(const struct host *host)
{
    struct fl_member_list list;
    unsigned voters = 0;

    if (host->member == NULL)
        return false;
    list = fl_member_list_of(host->member->engine);
    for (unsigned i = 0; i < list.n; i++)
        voters += list.at[i].role == FL_MEMBER_VOTER;
    return voters > 1;
}

/* At once after the loss, and one old node may keep running. */
static void restore(struct shift *shift, struct host *host, const struct backup *backup)
{
    struct fl_restore node = {.cluster = SITE_NAME, .address = site_addresses[host->id]};
    struct fl_restore_source source = {.made_at_ms = backup->made_at_ms};
    struct mem_disk *disk = mem_disk_copy(backup->disk);
    struct site *site = &shift->site;
    unsigned forgotten = draw(site, 1, SITE_HOSTS);
    struct fl_store_config config;
    struct fl_store_fault fault;
    int r = fl_survivor_read(&disk->disk, MEM_DIRECTORY, site_hash_key, &source, &fault);

    mem_disk_free(disk);
    fl_info("operator", "restore on node %u: %s", host->id, r < 0 ? fault.text : "read");
    if (r < 0)
        return;
    for (unsigned id = 1; id <= SITE_HOSTS; id++)
        if (id != forgotten || id == host->id || !is_minority(&site->hosts[id]))
            host_wipe(&site->hosts[id]);
    site_run(site, (uint64_t)fl_restore_wait_ms(&node, &source, fault.text));
    node.now_ms = site_wall_ms(site);
    config = host_store_config(host);
    site_require(site,
                 fl_restore_prepare(&node, &source, fault.text) == FL_OK &&
                     fl_restore_write(&config, node.address, source.machine, source.term,
                                      fault.text) == FL_OK,
                 "a restore is refused");
    fl_machine_free(source.machine);
    shift->has_lost_disks = false;
    start_all(site);
}

/* --- Mistakes --- */

static bool is_witness(const struct host *host)
{
    return fl_engine_members_index(host->member->engine) != 0 && knows_member(host, host->server) &&
           knows_member(host, 1);
}

static void lose_founders_and_init(struct shift *shift)
{
    struct site *site = &shift->site;
    bool has_witness = false;

    start_all(site);
    site_run(site, SITE_TTL_MS); /* a removal of node 1 may be on its way */
    for (unsigned id = site->founders + 1; id <= SITE_HOSTS; id++)
        has_witness = has_witness || is_witness(&site->hosts[id]);
    if (!has_witness)
        return;
    for (unsigned id = 1; id <= site->founders; id++)
        host_wipe(&site->hosts[id]);
    shift->has_lost_disks = true;
    start_all(site);
    site_run(site, draw(site, 0, 1) * (uint64_t)FL_FORMATION_LISTEN_MS);
    init(site);
}

static void want_anything(struct site *site, unsigned id)
{
    static const char *const roles[] = {"voter", "voter", "standby", "same", ""};
    const char *address = site_addresses[draw(site, 0, 3) == 0 ? draw(site, 0, SITE_HOSTS) : id];
    const char *role = roles[draw(site, 0, FL_ARRAY_LEN(roles) - 1)];
    unsigned replaces = draw(site, 0, 2) == 0 ? draw(site, 1, SITE_HOSTS) : 0;

    for (unsigned n = draw(site, 1, 3); n > 0; n--) {
        order(site, FL_REQ_ADD_NODE, id, address, role, replaces);
        site_run(site, draw(site, 0, POLL_MS));
    }
}

static void act(struct shift *shift)
{
    enum { STOP, CUT_OFF, HEAL, WIPE, REMOVE, BACK_UP, RESTORE, INIT, WANT };
    struct site *site = &shift->site;
    struct host *host = &site->hosts[draw(site, 1, SITE_HOSTS)];

    switch (draw(site, STOP, WANT + 4)) {
    case STOP:
        fl_info("operator", "node %u stops", host->id);
        host_stop(host);
        break;
    case CUT_OFF:
        fl_info("operator", "node %u is cut off", host->id);
        host_cut_off(host);
        break;
    case HEAL:
        start_all(site);
        break;
    case WIPE:
        fl_info("operator", "node %u loses its disk", host->id);
        shift->has_lost_disks = true;
        host_wipe(host);
        host_start(host);
        break;
    case REMOVE:
        order(site, FL_REQ_REMOVE_NODE, host->id, "", "", 0);
        break;
    case BACK_UP:
        back_up(shift, host);
        break;
    case RESTORE:
        back_up(shift, host); /* as a survivor's directory */
        for (unsigned n = draw(site, 1, 2); n > 0; n--) {
            restore(shift, host, &shift->backups[draw(site, 0, shift->n_backups - 1)]);
            site_run(site, SITE_TTL_MS);
        }
        break;
    case INIT:
        lose_founders_and_init(shift);
        break;
    default:
        want_anything(site, host->id);
    }
    site_run(site, draw(site, 0, 1500));
}

/* --- Repair --- */

static bool await_grant(struct site *site)
{
    uint64_t grants = site->grants;

    for (unsigned ms = 0; ms < PATIENCE_MS / 3 && site->grants == grants; ms += POLL_MS)
        site_run(site, POLL_MS);
    return site->grants != grants;
}

/* One round of `node add` for hosts 1 to `n`. True: these are the members, and all vote. */
static bool want_voters(struct site *site, unsigned n)
{
    const struct host *leader = find_leader(site);
    bool is_complete = true;

    if (leader == NULL || fl_engine_members_index(leader->member->engine) == 0)
        return false;
    for (unsigned id = 1; id <= n; id++) {
        struct fl_member_list list = fl_member_list_of(leader->member->engine);
        struct host *host = &site->hosts[id];
        const struct fl_member_info *member = fl_member_list_find(&list, host->server);

        if (member != NULL && member->role == FL_MEMBER_VOTER && list.n == n)
            continue;
        is_complete = false;
        if (member == NULL && fl_member_instance(host->member) != 0) { /* it was removed */
            host_wipe(host);
            host_start(host);
        }
        order(site, FL_REQ_ADD_NODE, id, site_addresses[id], "voter", 0);
    }
    return is_complete;
}

static void grow(struct site *site, unsigned n)
{
    for (unsigned ms = 0; site->failure == NULL && !want_voters(site, n); ms += POLL_MS) {
        site_require(site, ms < PATIENCE_MS, "repeated `node add` does not make all nodes voters");
        site_run(site, POLL_MS);
    }
    site_require(site, await_grant(site), "a complete cluster grants nothing");
}

static void repair(struct shift *shift)
{
    struct site *site = &shift->site;

    fl_info("operator", "the mistakes end");
    start_all(site);
    site_run(site, SITE_TTL_MS);
    if (!await_grant(site)) {
        site_require(site, shift->has_lost_disks, "the cluster is stuck, but has all its disks");
        restore(shift, &site->hosts[1], &shift->backups[0]);
    }
    grow(site, SITE_HOSTS);
}

static bool passes(uint64_t seed)
{
    static struct shift shift;
    struct site *site = &shift.site;

    shift = (struct shift){0};
    site_init(site, seed);
    start_all(site);
    init(site);
    grow(site, draw(site, 3, SITE_HOSTS));
    back_up(&shift, &site->hosts[1]);
    for (unsigned i = 0; i < ACTIONS && site->failure == NULL; i++)
        act(&shift);
    if (site->failure == NULL)
        repair(&shift);
    if (site->failure != NULL)
        printf("seed %" PRIu64 ": %s\n", seed, site->failure);
    for (unsigned i = 0; i < shift.n_backups; i++)
        mem_disk_free(shift.backups[i].disk);
    site_deinit(site);
    return site->failure == NULL;
}

/* Node 4 is replaced before it hears of the cluster, so its directory is still empty. */
static bool replaced_node_can_be_added_again(void)
{
    static struct site site;

    site_init(&site, 1);
    start_all(&site);
    init(&site);
    grow(&site, 3);
    order(&site, FL_REQ_ADD_NODE, 4, site_addresses[4], "standby", 0);
    for (unsigned i = 0; i < POLL_MS && !knows_member(find_leader(&site), 4); i++)
        site_run(&site, 1);
    host_cut_off(&site.hosts[4]);
    site_run(&site, POLL_MS);
    site_require(&site, knows_member(&site.hosts[1], 4), "node 4 is not added");
    order(&site, FL_REQ_ADD_NODE, 1, site_addresses[1], "same", 4);
    site_run(&site, SITE_TTL_MS);
    site_require(&site, !knows_member(&site.hosts[1], 4), "node 4 is not replaced");
    site_require(&site, fl_member_instance(site.hosts[4].member) == 0, "node 4 is not empty");
    start_all(&site);
    order(&site, FL_REQ_ADD_NODE, 4, site_addresses[4], "voter", 0);
    site_run(&site, PATIENCE_MS / 6);
    site_require(&site, want_voters(&site, 4), "node 4 is replaced a second time");
    puts(site.failure != NULL ? site.failure : "node 4 votes");
    site_deinit(&site);
    return site.failure == NULL;
}

static bool finds_bug(enum fl_bug bug)
{
    for (uint64_t seed = 1; seed <= SEEDS_PER_BUG; seed++) {
        fl_bug_on = bug;
        if (passes(seed))
            continue;
        fl_bug_on = FL_BUG_NONE;
        return passes(seed);
    }
    return false;
}

int main(int argc, char **argv)
{
    uint64_t first, count, failed = 0;

    fl_log_set_level(FL_LOG_NONE);
    if (argc == 1)
        return replaced_node_can_be_added_again() ? EXIT_SUCCESS : EXIT_FAILURE;
    if (argc == 2 && fl_bug_find(argv[1]) != FL_BUG_NONE)
        return finds_bug(fl_bug_find(argv[1])) ? EXIT_SUCCESS : EXIT_FAILURE;
    if (argc != 3 || !fl_str_to_number(fl_str_from(argv[1]), INT64_MAX, &first) ||
        !fl_str_to_number(fl_str_from(argv[2]), INT64_MAX, &count)) {
        fprintf(stderr, "usage: operator-sim [FIRST COUNT | BUG]\n");
        return EXIT_FAILURE;
    }
    if (count == 1)
        fl_log_set_level(FL_LOG_INFO);
    for (uint64_t seed = first; seed < first + count; seed++)
        failed += !passes(seed);
    printf("%" PRIu64 " of %" PRIu64 " seeds failed\n", failed, count);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
