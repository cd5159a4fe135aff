/* A process on its own machine: a node, a gateway or an application. Its clock runs up to some per
 * mille wrong, and it may be stopped for a while. `life` counts its starts: messages for an earlier
 * one are dropped. */
#ifndef FL_TESTS_SIM_PROCESS_H
#define FL_TESTS_SIM_PROCESS_H

#include "timeline.h"

struct process {
    struct timeline *time;
    struct net *net;
    unsigned number;           /* index in the network's table */
    char name[16];             /* "node 3" */
    const char *identity;      /* that its certificate proves; NULL: it has none */
    const char *authorization; /* the header of its calls; NULL: none */
    bool is_up;
    uint64_t life;
    uint64_t rate_ppm, offset_ms; /* its clock */
    uint64_t paused_until_us;
};

/* Its monotonic clock, at a moment of true time, and now. */
uint64_t process_ms_at(const struct process *process, uint64_t at_us);
uint64_t process_now_ms(const struct process *process);
/* The first moment of true time when its clock shows `own_ms`. */
uint64_t process_when_us(const struct process *process, uint64_t own_ms);
static inline bool process_is_paused(const struct process *process)
{
    return process->paused_until_us > process->time->now_us;
}

/* A timer. Setting it again moves it. If it expires while the process is stopped, it fires at the
 * end of the stop. */
struct alarm {
    struct process *process;
    void (*fire)(void *ctx);
    void *ctx;
    uint64_t at_us;   /* when to fire; UINT64_MAX: never */
    uint64_t next_us; /* when the timeline checks it next */
};
void alarm_init(struct alarm *alarm, struct process *process, void (*fire)(void *ctx), void *ctx);
/* In the time of the process's clock; UINT64_MAX: never. */
void alarm_set(struct alarm *alarm, uint64_t own_ms);
/* The stop of its process has ended early. */
void alarm_wake(struct alarm *alarm);

#endif
