/* What a gateway tells the leader and its clients about its Redis servers, whose state the test
 * sets. Gateways must report equal settings exactly if they lock the same keys. */
#include "../test.h"

#include <string.h>

#include "gateway/fast_link_internal.h"

static struct fl_fast_config config;
static struct fl_fast_server servers[3];
static bool is_cluster;
static struct fl_gateway gateway;
static const struct fl_fast_link fast_link = {.gateway = &gateway};
static struct fl_arena arena;

__typeof__(fl_fast_server) __wrap_fl_fast_server;
bool __wrap_fl_fast_server(const struct fl_fast *fast, size_t nth, struct fl_fast_server *ret)
{
    (void)fast;
    if (nth >= FL_ARRAY_LEN(servers))
        return false;
    *ret = servers[nth];
    return true;
}

__typeof__(fl_fast_config_of) __wrap_fl_fast_config_of;
const struct fl_fast_config *__wrap_fl_fast_config_of(const struct fl_fast *fast)
{
    (void)fast;
    return &config;
}

__typeof__(fl_fast_is_cluster) __wrap_fl_fast_is_cluster;
bool __wrap_fl_fast_is_cluster(const struct fl_fast *fast)
{
    (void)fast;
    return is_cluster;
}

static void use_servers(const char *first, const char *second, const char *third)
{
    const char *names[] = {first, second, third};

    for (size_t i = 0; i < FL_ARRAY_LEN(servers); i++)
        servers[i] = (struct fl_fast_server){.name = names[i], .is_ready = true};
}

static void *set_up(void)
{
    config = (struct fl_fast_config){.servers = "a, b,c"};
    is_cluster = false;
    use_servers("a", "b", "c");
    fl_arena_init(&arena);
    return &arena;
}
FIXTURE(set_up, fl_arena_deinit)

static const char *setting(void)
{
    char *text = fl_arena_alloc(&arena, FL_REDIS_SETTING_MAX + 1);

    return fl_fast_link_setting(&fast_link, text) ? text : "unknown";
}

TEST(the_order_of_the_servers_is_no_part_of_the_setting)
{
    assert_string_equal(setting(), "Redis a,b,c");
    use_servers("c", "a", "b");
    assert_string_equal(setting(), "Redis a,b,c");
}

TEST(the_setting_has_all_that_selects_a_key)
{
    config.prefix = "";
    config.database = "3";
    assert_string_equal(setting(), "Redis a,b,c with database 3");
    config = (struct fl_fast_config){.prefix = "p:"};
    assert_string_equal(setting(), "Redis a,b,c with prefix p:");
    is_cluster = true;
    assert_string_equal(setting(), "a Redis Cluster with prefix p:");
}

TEST(long_settings_that_differ_at_their_end_stay_different)
{
    char name[FL_REDIS_SETTING_MAX + 1] = "";
    const char *first;

    use_servers(memset(name, 'a', sizeof name - 1), "b", "c");
    first = setting();
    use_servers("c", "b", name);
    assert_string_equal(setting(), first);
    use_servers(name, "b", "d");
    assert_string_not_equal(setting(), first);
}

TEST(any_server_that_answers_makes_the_setting_known)
{
    for (size_t i = 0; i < FL_ARRAY_LEN(servers); i++) {
        use_servers("a", "b", "c");
        for (size_t k = 0; k < FL_ARRAY_LEN(servers); k++)
            servers[k].is_ready = k == i;
        assert_string_equal(setting(), "Redis a,b,c");
        servers[i].is_ready = false;
        assert_string_equal(setting(), "unknown");
        servers[i].cause = FL_FAST_CAUSE_MEMORY;
        assert_string_equal(setting(), "Redis a,b,c");
    }
}

TEST(local_servers_are_identified_all_together_or_not_at_all)
{
    uint64_t both;

    servers[0].is_local = servers[2].is_local = true;
    servers[0].run_id = 5;
    servers[1].is_ready = false;
    servers[2].run_id = 7;
    both = fl_fast_link_local_servers(&fast_link);
    assert_int_equal((uint32_t)both, 5 + 7);
    assert_false(both & FL_REDIS_BY_HOST);
    servers[2].run_id = 0;
    assert_int_equal(fl_fast_link_local_servers(&fast_link) >> 32, (both | FL_REDIS_BY_HOST) >> 32);
    servers[2].run_id = 7;
    servers[2].is_ready = false;
    assert_int_equal(fl_fast_link_local_servers(&fast_link), 0);
    servers[2].is_local = false;
    assert_int_not_equal(fl_fast_link_local_servers(&fast_link) >> 32, both >> 32);
}

static Fencelock__V1__GetFastTierResponse announcement(void)
{
    Fencelock__V1__GetFastTierResponse response = FENCELOCK__V1__GET_FAST_TIER_RESPONSE__INIT;

    fl_fast_link_announce(&fast_link, &arena, &response);
    return response;
}

static const Fencelock__V1__GetFastTierResponse__Layout *layout_with(struct fl_fast_config own)
{
    config = own;
    config.servers = "a,b,c";
    assert_int_equal(announcement().n_redis, 0);
    assert_int_equal(announcement().layout->n_servers, 3);
    return announcement().layout;
}

TEST(each_setting_that_old_clients_ignore_hides_the_servers_from_them)
{
    const struct fl_fast_config plain = config,
                                with_login = {.sentinels = "s:1", .sentinel_login.password = "x"};

    assert_int_equal(announcement().n_redis, 3);
    assert_string_equal(announcement().redis[1], "b");
    assert_string_equal(layout_with((struct fl_fast_config){.database = "3"})->database, "3");
    assert_string_equal(layout_with((struct fl_fast_config){.prefix = "p:"})->key_prefix, "p:");
    assert_true(layout_with((struct fl_fast_config){.allows_eviction = true})->allow_eviction);
    assert_true(layout_with(with_login)->sentinel_login);
    servers[1].is_unchecked = true;
    assert_int_equal(layout_with(plain)->n_cluster_nodes, 0);
    servers[1] = (struct fl_fast_server){.name = "b"};
    is_cluster = true;
    assert_int_equal(layout_with(plain)->n_cluster_nodes, 2);
}
