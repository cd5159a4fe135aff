/* What each clock does when the machine sleeps, or its date is set. */
#include "../test.h"

#include <time.h>

#include "base/clock.h"
#include "client/link/clock.h"
#include "net/loop.h"

static time_t slept_s, set_by_s;

int __wrap_clock_gettime(clockid_t clock, struct timespec *ret);

int __wrap_clock_gettime(clockid_t clock, struct timespec *ret)
{
    *ret = (struct timespec){.tv_sec = 100, .tv_nsec = 123456789};
    if (clock == CLOCK_BOOTTIME || clock == CLOCK_REALTIME)
        ret->tv_sec += slept_s;
    if (clock == CLOCK_REALTIME)
        ret->tv_sec += set_by_s;
    return 0;
}

TEST(leases_and_deadlines_count_sleep_but_not_the_date)
{
    struct fl_loop *loop = fl_loop_new();

    slept_s = 20;
    set_by_s = 3000;
    assert_int_equal(fl_client_now_ms(), 120123);
    assert_int_equal(fl_boot_ms(), 120123);
    assert_int_equal(fl_loop_update_now_ms(loop), 120123);
    assert_int_equal(fl_monotonic_us(), 100123456);
    assert_int_equal(fl_wall_ms(), 3120123);
    fl_loop_free(loop);
}
