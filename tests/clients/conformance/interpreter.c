/* The interpreter of README.md for C: the asynchronous calls, in an event loop on one thread. */
#include <inttypes.h>
#include <spawn.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <fencelock/admin.h>
#include <fencelock/election.h>

#define COMMANDS_MAX 100000
#define FIELDS_MAX   16
#define MEMBERS_MAX  100
#define U64          "%" PRIu64

/* A command, and the object that it creates. */
struct command {
    char *fields[FIELDS_MAX + 1]; /* the ID, the verb, the arguments, NULL */
    struct command *of;
    struct fl_client *client;
    struct fl_lock *lock;
    struct fl_election *election;
    FILE *node;
    pid_t node_pid;
};

static struct command *commands[COMMANDS_MAX];
static struct fl_error_info error; /* of the call that a command starts */
static int poller;
static const char *const modes[] = {"", "exclusive", "shared", "counted"};
static const char *const states[] = {"idle", "connected", "disconnected", "closed", "forked"};

/* ---- The protocol ---- */

static const char *text(const struct command *c, const char *key)
{
    size_t len = strlen(key);

    for (char *const *field = &c->fields[2]; *field != NULL; field++)
        if (strncmp(*field, key, len) == 0 && (*field)[len] == '=')
            return *field + len + 1;
    return NULL;
}

static uint32_t number(const struct command *c, const char *key)
{
    const char *value = text(c, key);

    if (value == NULL)
        return 0;
    return strcmp(value, "forever") == 0 ? FL_WAIT_FOREVER : (uint32_t)strtoul(value, NULL, 10);
}

static enum fl_lock_tier tier(const struct command *c)
{
    return number(c, "fast") ? FL_FAST : FL_STRICT;
}

__attribute__((format(printf, 2, 3))) static int say(const struct command *c, const char *format,
                                                     ...)
{
    va_list args;

    printf("%s\t", c->fields[0]);
    va_start(args, format);
    vprintf(format, args);
    va_end(args);
    putchar('\n');
    return 0;
}

static const char *type_of(const struct fl_error_info *e)
{
    switch (e->code) {
    case FL_E_HELD:
    case FL_E_TIMEOUT:
        return "LockTimeout";
    case FL_E_LOST:
    case FL_E_STALE:
    case FL_E_SESSION_GONE:
        return "LockLost";
    case FL_E_UNREACHABLE:
    case FL_E_NO_LEADER:
        return "Unavailable";
    case FL_E_DENIED:
    case FL_E_CREDENTIAL:
    case FL_E_TLS:
        return "PermissionDenied";
    case FL_E_SUPERSEDED:
        return "Superseded";
    case FL_E_INVALID:
        return "InvalidArgument";
    default:
        return strcmp(e->reason, "CANCELLED") == 0 ? "Cancelled" : "Error";
    }
}

static uint64_t either(uint64_t token, struct fl_fast_token fast)
{
    return token != 0 ? token : fast.value;
}

static const char *or_empty(const char *value)
{
    return value != NULL ? value : "";
}

static void say_error(const struct command *c, const char *kind, const struct fl_error_info *e)
{
    say(c,
        "%s\ttype=%s\tmessage=%s\tfield=%s\tholder=%s\tholder_token=" U64
        "\tholder_value=%s\tretry_after=%u\tcause=%s",
        kind, type_of(e), e->message, e->field, e->holder.client,
        either(e->holder.token, e->holder.fast_token), or_empty(e->holder.value), e->retry_after_ms,
        fl_lost_cause_name(fl_lock_lost_cause(c->of != NULL ? c->of->lock : NULL)));
}

static bool failed(const struct command *c, int code, const struct fl_error_info *e)
{
    if (code < 0)
        say_error(c, "error", e);
    return code < 0;
}

static void on_done(void *ctx, int code, void *result, const struct fl_error_info *e)
{
    (void)result;
    if (!failed(ctx, code, e))
        say(ctx, "ok");
}

/* ---- Clients ---- */

static void on_state(void *ctx, enum fl_client_state state, const struct fl_error_info *e)
{
    (void)e;
    say(ctx, "state\tstate=%s", states[state]);
}

static int do_client(struct command *c)
{
    const struct fl_client_tls tls = {.ca = text(c, "ca"),
                                      .cert = text(c, "cert"),
                                      .key = text(c, "key"),
                                      .server_name = text(c, "server_name")};
    const struct fl_client_options options = {
        .name = text(c, "name"),
        .ttl_ms = number(c, "ttl"),
        .lock_delay_ms = number(c, "lock_delay"),
        .timeout_ms = number(c, "timeout"),
        .dispatch = true,
        .tls = tls.ca || tls.cert || tls.key || tls.server_name ? &tls : NULL,
        .credential = text(c, "credential"),
        .credential_file = text(c, "credential_file"),
        .on_state = on_state,
        .ctx = c};

    if (fl_client_new(text(c, "endpoints"), &options, &c->client, &error) < 0)
        return error.code;
    epoll_ctl(poller, EPOLL_CTL_ADD, fl_client_fd(c->client),
              &(struct epoll_event){.events = EPOLLIN, .data.ptr = c->client});
    return say(c, "ok");
}

static int do_state(struct command *c)
{
    return say(c, "ok\tstate=%s", states[fl_client_state(c->of->client, NULL)]);
}

static int do_close(struct command *c)
{
    if (c->of->election != NULL)
        return fl_election_close_async(c->of->election, on_done, c);
    if (c->of->client != NULL)
        return fl_client_close_async(c->of->client, on_done, c);
    fclose(c->of->node);
    waitpid(c->of->node_pid, NULL, 0);
    return say(c, "ok");
}

static int do_cancel(struct command *c)
{
    fl_cancel(c->of->of->client, c->of);
    return say(c, "ok");
}

static int do_block(struct command *c)
{
    usleep(number(c, "for") * 1000);
    return say(c, "ok");
}

/* ---- Locks ---- */

static void on_lost(void *ctx, struct fl_lock *lock, enum fl_lost_cause cause, const char *by,
                    const char *reason)
{
    (void)lock;
    say(ctx, "lost\tcause=%s\tby=%s\treason=%s", fl_lost_cause_name(cause), by, reason);
}

static void on_waiter(void *ctx, struct fl_lock *lock)
{
    (void)lock;
    say(ctx, "waiter");
}

/* The caller frees the text. */
static char *spaced(const int32_t *numbers, size_t n)
{
    char *text = calloc(n + 1, sizeof " -2147483648"), *end = text;

    if (text == NULL)
        abort();
    for (size_t i = 0; i < n; i++)
        end += sprintf(end, i != 0 ? " %d" : "%d", numbers[i]);
    return text;
}

static void on_acquired(void *ctx, int code, struct fl_lock *lock, const struct fl_error_info *e)
{
    const struct fl_set_member *m;
    const int32_t *numbers;
    size_t n_slots = fl_lock_slots(lock, &numbers);
    char *slots;

    ((struct command *)ctx)->lock = lock;
    if (failed(ctx, code, e))
        return;
    for (size_t i = 0; (m = fl_lock_member(lock, i)) != NULL; i++) {
        slots = spaced(m->slots, m->take);
        say(ctx, "member\tname=%s\tmode=%s\tslot=%d\tslots=%s", m->name, modes[m->mode], m->slot,
            slots);
        free(slots);
    }
    slots = spaced(numbers, n_slots);
    say(ctx, "ok\tname=%s\ttoken=" U64 "\tfast_token=" U64 "\tslot=%d\tslots=%s\tlease_id=%s",
        fl_lock_name(lock), fl_lock_token(lock), fl_lock_fast_token(lock).value, fl_lock_slot(lock),
        slots, fl_lock_lease_id(lock));
    free(slots);
}

static int acquire_set(struct command *c, const struct fl_acquire_options *options)
{
    struct fl_set_member members[MEMBERS_MAX];
    char *rest = (char *)text(c, "names");
    size_t n = 0;

    for (; rest != NULL && rest[0] != '\0' && n < MEMBERS_MAX; n++) {
        const char *mode = strsep(&rest, ":");

        members[n] =
            (struct fl_set_member){.name = strsep(&rest, ","),
                                   .mode = strcmp(mode, "shared") == 0 ? FL_SHARED : FL_EXCLUSIVE,
                                   .limit = (uint32_t)strtoul(mode, NULL, 10)};
        if (members[n].limit != 0)
            members[n].mode = FL_COUNTED;
    }
    return fl_acquire_all_async(c->of->client, members, n, options, on_acquired, c, &error);
}

static int do_acquire(struct command *c)
{
    struct fl_acquire_options options = {.mode = number(c, "shared") ? FL_SHARED : FL_EXCLUSIVE,
                                         .limit = number(c, "permits"),
                                         .take = number(c, "take"),
                                         .wait_ms = number(c, "wait"),
                                         .max_hold_ms = number(c, "max_hold"),
                                         .min_hold_ms = number(c, "min_hold"),
                                         .tier = tier(c),
                                         .value = text(c, "value"),
                                         .lease_ms = number(c, "lease"),
                                         .lease_id = text(c, "lease_id"),
                                         .newest_only = number(c, "newest_only"),
                                         .on_lost = on_lost,
                                         .on_waiter = on_waiter,
                                         .ctx = c};

    if (number(c, "cancelled") || (text(c, "take") != NULL && options.take == 0))
        return say(c, "error\ttype=Unsupported");
    if (options.limit != 0)
        options.mode = FL_COUNTED;
    if (text(c, "names") != NULL)
        return acquire_set(c, &options);
    return fl_acquire_async(c->of->client, text(c, "name"), &options, on_acquired, c, &error);
}

static int do_extend(struct command *c)
{
    return fl_extend_async(c->of->lock, number(c, "lease"), on_done, c, &error);
}

static int do_release_lease(struct command *c)
{
    return fl_release_lease_async(c->of->client, text(c, "name"), text(c, "lease_id"), on_done, c,
                                  &error);
}

static void on_forced(void *ctx, int code, void *result, const struct fl_error_info *e)
{
    (void)result;
    if (code == FL_E_STALE || !failed(ctx, code, e))
        say(ctx, "ok\treleased=%d", code == 0);
}

static int do_force_release(struct command *c)
{
    const char *token = or_empty(text(c, "token"));

    return fl_force_release_async(c->of->client, text(c, "name"), strtoull(token, NULL, 10), NULL,
                                  text(c, "reason"), on_forced, c, &error);
}

static int do_lease_id(struct command *c)
{
    char id[FL_LEASE_ID_SIZE];
    int r = fl_lease_new_id(id);

    return r < 0 ? r : say(c, "ok\tlease_id=%s", id);
}

static int do_check(struct command *c)
{
    if (!fl_lock_valid(c->of->lock, number(c, "need")))
        return FL_E_LOST;
    return say(c, "ok\tremaining=" U64, fl_lock_remaining_ms(c->of->lock));
}

static int do_progress(struct command *c)
{
    fl_lock_progress(c->of->lock);
    fl_election_progress(c->of->election);
    return say(c, "ok");
}

static void on_released(void *ctx, struct fl_lock *lock, int code, const struct fl_error_info *e)
{
    on_done(ctx, code, lock, e);
}

static int do_release(struct command *c)
{
    return fl_release_async(c->of->lock, on_released, c);
}

static int do_drop(struct command *c)
{
    return say(c, "ok"); /* C collects no garbage */
}

static int do_key(struct command *c)
{
    char key[256];
    int r = fl_idempotency_key(text(c, "name"), text(c, "item"), key, sizeof key);

    return r < 0 ? r : say(c, "ok\tkey=%s", key);
}

/* ---- Queries ---- */

static char *described_slots(const struct fl_description *d, const struct fl_holder *h)
{
    int32_t *numbers = calloc(h->take + 1, sizeof *numbers), slot, last;
    size_t n = 0;
    char *text;

    if (numbers == NULL)
        abort();
    for (size_t i = 0; fl_description_slots(d, h, i, &slot, &last); i++)
        while (slot <= last && n <= h->take)
            numbers[n++] = slot++;
    text = spaced(numbers, n);
    free(numbers);
    return text;
}

static void say_holder(const struct command *c, const char *event, const struct fl_description *d,
                       const struct fl_holder *h)
{
    char *slots = described_slots(d, h);

    say(c,
        "%s\tclient=%s\ttoken=" U64 "\tmode=%s\theld_for=" U64 "\tlease_left=" U64
        "\tvalue=%s\tslot=%d\tslots=%s\tkind=%s\twaits_for=%s",
        event, h->client, either(h->token, h->fast_token), modes[h->mode], h->held_for_ms,
        h->lease_left_ms, or_empty(h->value), h->slot, slots, fl_hold_kind_name(h->kind),
        or_empty(h->waits_for));
    free(slots);
}

static void on_described(void *ctx, int code, void *result, const struct fl_error_info *e)
{
    struct fl_description *d = result;

    if (failed(ctx, code, e))
        return;
    for (const struct fl_holder *h = d->holders; h < d->holders + d->n_holders; h++)
        say_holder(ctx, "holder", d, h);
    for (size_t i = 0; fl_description_blocker(d, i) != NULL; i++)
        say_holder(ctx, "blocker", d, fl_description_blocker(d, i));
    for (const struct fl_waiter *w = d->waiters; w < d->waiters + d->n_waiters; w++)
        say(ctx, "waiter\tclient=%s\tmode=%s\twaiting_for=" U64, w->client, modes[w->mode],
            w->waiting_for_ms);
    say(ctx, "ok\twaiter_count=%u\tlimit=%u\tlock_delay_left=" U64, d->waiter_count, d->limit,
        d->lock_delay_left_ms);
    fl_description_free(d);
}

static int do_describe(struct command *c)
{
    return fl_describe_async(c->of->client, text(c, "name"), tier(c), 100, on_described, c, &error);
}

static int request_names(struct command *c, const char *page);

static void on_listed(void *ctx, int code, void *result, const struct fl_error_info *e)
{
    struct fl_listing *page = result;

    if (failed(ctx, code, e))
        return;
    for (const struct fl_list_item *i = page->items; i < page->items + page->n_items; i++)
        say(ctx,
            "name\tname=%s\tmode=%s\tholders=%u\twaiters=%u\tclient=%s\ttoken=" U64
            "\theld_for=" U64 "\tvalue=%s\tkind=%s",
            i->name, modes[i->mode], i->holders, i->waiters, i->client,
            either(i->token, i->fast_token), i->held_for_ms, i->value, fl_hold_kind_name(i->kind));
    if (page->next_page[0] == '\0')
        say(ctx, "ok");
    else
        failed(ctx, request_names(ctx, page->next_page), &error);
    fl_listing_free(page);
}

static int request_names(struct command *c, const char *page)
{
    return fl_list_names_async(c->of->client, text(c, "prefix"), tier(c), page, 0, on_listed, c,
                               &error);
}

static int do_names(struct command *c)
{
    return request_names(c, NULL);
}

static void on_history(void *ctx, int code, void *result, const struct fl_error_info *e)
{
    struct fl_history *found = result;

    if (failed(ctx, code, e))
        return;
    for (const struct fl_past_hold *h = found->holds; h < found->holds + found->n_holds; h++)
        say(ctx,
            "hold\tclient=%s\tidentity=%s\ttoken=" U64 "\tmode=%s\theld_for=" U64 "\tended_ago=" U64
            "\tcause=%s\tby=%s\treason=%s\tvalue=%s",
            h->client, h->identity, h->token, modes[h->mode], h->held_for_ms, h->ended_ago_ms,
            h->cause, h->by, h->reason, h->value);
    say(ctx, "ok\tmore=%d", found->more);
    fl_history_free(found);
}

static int do_history(struct command *c)
{
    return fl_history_async(c->of->client, text(c, "name"), number(c, "ago"), number(c, "max"),
                            on_history, c, &error);
}

static void on_event(void *ctx, const struct fl_watch_event *event)
{
    static const char *const kinds[] = {"",      "present",   "granted",
                                        "ended", "caught_up", "restarted"};

    say(ctx, "event\tkind=%s\tname=%s\tclient=%s\ttoken=" U64 "\tmode=%s\tcause=%s\tvalue=%s",
        kinds[event->kind], event->name, event->client, event->token, modes[event->mode],
        event->cause, fl_watch_event_value(event));
}

static int do_watch(struct command *c)
{
    return fl_watch_async(c->of->client, text(c, "name"), number(c, "prefix"), on_event, on_done, c,
                          &error);
}

/* ---- Elections ---- */

static void on_leader(void *ctx, const struct fl_leader *leader)
{
    if (leader == NULL)
        say(ctx, "leader");
    else
        say(ctx, "leader\tclient=%s\ttoken=" U64 "\tvalue=%s", leader->client, leader->token,
            leader->value);
}

static int do_observe(struct command *c)
{
    return fl_observe_leader_async(c->of->client, text(c, "name"), on_leader, on_done, c, &error);
}

static void on_elected(void *ctx, struct fl_election *election, uint64_t token)
{
    (void)election;
    say(ctx, "elected\ttoken=" U64, token);
}

static void on_deposed(void *ctx, struct fl_election *election, enum fl_lost_cause cause)
{
    (void)election;
    say(ctx, "deposed\tcause=%s", fl_lost_cause_name(cause));
}

static void on_failed(void *ctx, struct fl_election *election, const struct fl_error_info *e)
{
    (void)election;
    say_error(ctx, "failed", e);
}

static int do_elect(struct command *c)
{
    const struct fl_election_options options = {.on_elected = on_elected,
                                                .on_deposed = on_deposed,
                                                .on_error = number(c, "listen") ? on_failed : NULL,
                                                .ctx = c,
                                                .value = text(c, "value"),
                                                .max_hold_ms = number(c, "max_hold")};
    int r;

    r = fl_election_new(c->of->client, text(c, "name"), &options, &c->election, &error);
    return r < 0 ? r : say(c, "ok");
}

static int do_leads(struct command *c)
{
    return say(c, "ok\tleads=%d\ttoken=" U64,
               fl_election_is_leader(c->of->election, number(c, "need")),
               fl_election_token(c->of->election));
}

static int do_resign(struct command *c)
{
    return fl_election_resign_async(c->of->election, on_done, c);
}

/* ---- The throw-away node ---- */

/* The line is the message if the command fails. */
static const char *read_node(FILE *node)
{
    if (fgets(error.message, sizeof error.message, node) == NULL)
        abort();
    return strtok(error.message, "\n");
}

static int do_node(struct command *c)
{
    char *argv[] = {"sh", "-c", "exec \"$FENCELOCK_BIN/fencelock\" test-node >&0", NULL};
    posix_spawn_file_actions_t actions;
    int ends[2];

    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) < 0)
        abort();
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, ends[1], STDIN_FILENO);
    posix_spawnp(&c->node_pid, argv[0], &actions, NULL, argv, environ);
    posix_spawn_file_actions_destroy(&actions);
    close(ends[1]);
    c->node = fdopen(ends[0], "r");
    return say(c, "ok\tendpoints=%s", read_node(c->node));
}

static int do_node_command(struct command *c)
{
    dprintf(fileno(c->of->node), "%s %s\n", c->fields[1], text(c, "name"));
    return strcmp(read_node(c->of->node), "ok") == 0 ? say(c, "ok") : FL_E_INTERNAL;
}

/* ---- The event loop ---- */

static const struct {
    const char *name;
    int (*start)(struct command *c); /* after a failure, the command has no answer yet */
} verbs[] = {
    {"client", do_client},
    {"state", do_state},
    {"close", do_close},
    {"cancel", do_cancel},
    {"block", do_block},
    {"acquire", do_acquire},
    {"check", do_check},
    {"progress", do_progress},
    {"release", do_release},
    {"drop", do_drop},
    {"key", do_key},
    {"describe", do_describe},
    {"names", do_names},
    {"history", do_history},
    {"watch", do_watch},
    {"observe", do_observe},
    {"elect", do_elect},
    {"leads", do_leads},
    {"resign", do_resign},
    {"node", do_node},
    {"hold", do_node_command},
    {"free", do_node_command},
    {"lose", do_node_command},
    {"extend", do_extend},
    {"release_lease", do_release_lease},
    {"force_release", do_force_release},
    {"lease_id", do_lease_id},
};

static void start_command(const char *line)
{
    struct command *c = calloc(1, sizeof *c);
    char *rest = strndup(line, strcspn(line, "\n"));
    unsigned long id = strtoul(line, NULL, 10);

    if (c == NULL || rest == NULL || id >= COMMANDS_MAX)
        abort();
    for (int i = 0; i < FIELDS_MAX; i++)
        c->fields[i] = strsep(&rest, "\t");
    commands[id] = c;
    c->of = commands[number(c, "of")];
    error = (struct fl_error_info){.code = FL_E_UNSUPPORTED};
    for (size_t i = 0; i < sizeof verbs / sizeof verbs[0]; i++)
        if (strcmp(verbs[i].name, c->fields[1]) == 0)
            error.code = verbs[i].start(c);
    failed(c, error.code, &error);
}

int main(void)
{
    struct epoll_event ready = {.events = EPOLLIN};
    char line[16384];

    setbuf(stdin, NULL); /* epoll does not see a buffer */
    poller = epoll_create1(EPOLL_CLOEXEC);
    epoll_ctl(poller, EPOLL_CTL_ADD, STDIN_FILENO, &ready);
    while (fflush(stdout) == 0 && !feof(stdin)) {
        if (epoll_wait(poller, &ready, 1, -1) < 1)
            continue;
        if (ready.data.ptr != NULL)
            fl_client_dispatch(ready.data.ptr);
        else if (fgets(line, sizeof line, stdin) != NULL)
            start_command(line);
    }
    for (size_t i = 1; i < COMMANDS_MAX && commands[i] != NULL; i++) {
        fl_client_free(commands[i]->client);
        fl_lock_free(commands[i]->lock);
        fl_election_free(commands[i]->election);
    }
    return 0;
}
