#include "gateway/meter.h"

#include "protocol/calls.h"

const char *fl_meter_operation_text(unsigned operation)
{
    return operation < FL_METER_OPERATIONS ? fl_calls[operation % (FL_REQ_LAST + 1)].name : NULL;
}

const char *fl_meter_tier_text(unsigned operation)
{
    return operation <= FL_REQ_LAST ? "strict" : "fast";
}

const char *fl_meter_outcome_text(unsigned outcome)
{
    switch (outcome) {
    case FL_METER_OK:
        return "OK";
    case FL_METER_GRANTED:
        return "GRANTED";
    case FL_METER_NOT_GRANTED:
        return "NOT_GRANTED";
    default:
        return fl_reasons[outcome].name;
    }
}

void fl_gateway_meter_ended(struct fl_gateway_meter *meter, unsigned operation, uint64_t us,
                            enum fl_routed_result how, const struct fl_reply *reply)
{
    struct fl_outcome error;
    unsigned outcome = FL_METER_OK;

    if (fl_meter_operation_text(operation) == NULL)
        return;
    if (!fl_outcome_of(&error, how, reply))
        outcome = error.reason;
    else if (operation % (FL_REQ_LAST + 1) == FL_REQ_ACQUIRE)
        outcome = reply->answer == FL_ANS_GRANTED ? FL_METER_GRANTED : FL_METER_NOT_GRANTED;
    meter->counts[operation][outcome]++;
    fl_timing_record(&meter->times[operation][fl_meter_time_of(outcome)], us);
}

void fl_gateway_meter_refused(struct fl_gateway_meter *meter, const struct fl_request *request,
                              const struct fl_outcome *outcome)
{
    unsigned operation = fl_meter_operation(request->type, request->tier);

    if (fl_meter_operation_text(operation) != NULL)
        meter->counts[operation][outcome->reason]++;
}
