#include "process.h"

uint64_t process_ms_at(const struct process *process, uint64_t at_us)
{
    return process->offset_ms + at_us * process->rate_ppm / 1000000 / 1000;
}

uint64_t process_now_ms(const struct process *process)
{
    return process_ms_at(process, process->time->now_us);
}

uint64_t process_when_us(const struct process *process, uint64_t own_ms)
{
    uint64_t at_us;

    if (own_ms <= process_now_ms(process))
        return process->time->now_us;
    at_us = (own_ms - process->offset_ms) * 1000 * 1000000 / process->rate_ppm;
    while (process_ms_at(process, at_us) < own_ms)
        at_us++;
    return at_us;
}

void alarm_init(struct alarm *alarm, struct process *process, void (*fire)(void *ctx), void *ctx)
{
    *alarm = (struct alarm){
        .process = process, .fire = fire, .ctx = ctx, .at_us = UINT64_MAX, .next_us = UINT64_MAX};
}

static void come_back(struct alarm *alarm, uint64_t at_us);

static void on_alarm(void *ctx, uint64_t at_us, const void *data, size_t len)
{
    struct alarm *alarm = ctx;
    struct process *process = alarm->process;

    (void)data;
    (void)len;
    if (at_us != alarm->next_us) /* an earlier one replaced it */
        return;
    alarm->next_us = UINT64_MAX;
    if (alarm->at_us == UINT64_MAX)
        return;
    if (alarm->at_us > process->time->now_us) {
        come_back(alarm, alarm->at_us);
    } else if (process_is_paused(process)) {
        come_back(alarm, process->paused_until_us);
    } else {
        alarm->at_us = UINT64_MAX;
        alarm->fire(alarm->ctx);
    }
}

static void come_back(struct alarm *alarm, uint64_t at_us)
{
    alarm->next_us = at_us;
    timeline_at(alarm->process->time, at_us, on_alarm, alarm, at_us, NULL, 0);
}

void alarm_set(struct alarm *alarm, uint64_t own_ms)
{
    if (own_ms == UINT64_MAX) {
        alarm->at_us = UINT64_MAX;
        return;
    }
    alarm->at_us = process_when_us(alarm->process, own_ms);
    if (alarm->at_us < alarm->next_us)
        come_back(alarm, alarm->at_us);
}

void alarm_wake(struct alarm *alarm)
{
    if (alarm->at_us != UINT64_MAX && alarm->at_us <= alarm->process->time->now_us)
        alarm_set(alarm, 0);
}
