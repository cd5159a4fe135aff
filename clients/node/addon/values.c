/* Copies the library's results to JavaScript, where ../values.js gives them their public form.
 * Node-API fails here only while a worker is being terminated, and nobody reads the value then. */
#include "addon.h"

napi_value from_number(napi_env env, double number)
{
    napi_value value = nullptr;

    napi_create_double(env, number, &value);
    return value;
}

napi_value from_bool(napi_env env, bool flag)
{
    napi_value value = nullptr;

    napi_get_boolean(env, flag, &value);
    return value;
}

napi_value from_text(napi_env env, const char *text)
{
    napi_value value = nullptr;

    napi_create_string_utf8(env, text != nullptr ? text : "", NAPI_AUTO_LENGTH, &value);
    return value;
}

static napi_value new_object(napi_env env)
{
    napi_value object = nullptr;

    napi_create_object(env, &object);
    return object;
}

static napi_value new_array(napi_env env)
{
    napi_value array = nullptr;

    napi_create_array(env, &array);
    return array;
}

static void append(napi_env env, napi_value array, napi_value item)
{
    uint32_t length = 0;

    napi_get_array_length(env, array, &length);
    napi_set_element(env, array, length, item);
}

static void set_text(napi_env env, napi_value object, const char *name, const char *text)
{
    napi_set_named_property(env, object, name, from_text(env, text));
}

static void set_int(napi_env env, napi_value object, const char *name, int number)
{
    napi_set_named_property(env, object, name, from_number(env, number));
}

static void set_count(napi_env env, napi_value object, const char *name, uint64_t number)
{
    napi_set_named_property(env, object, name, from_number(env, (double)number));
}

/* Returns the new, empty array. */
static napi_value set_array(napi_env env, napi_value object, const char *name)
{
    napi_value array = new_array(env);

    napi_set_named_property(env, object, name, array);
    return array;
}

/* `description` is nullptr for the holder in an error. */
static napi_value from_holder(napi_env env, const struct fl_holder *holder,
                              const struct fl_description *description)
{
    napi_value object = new_object(env), slots = set_array(env, object, "slots");
    int32_t first, last;

    set_text(env, object, "client", holder->client);
    set_count(env, object, "token", holder->token != 0 ? holder->token : holder->fast_token.value);
    set_count(env, object, "heldFor", holder->held_for_ms);
    set_count(env, object, "leaseLeft", holder->lease_left_ms);
    set_int(env, object, "mode", holder->mode);
    set_text(env, object, "value", holder->value);
    set_text(env, object, "kind", fl_hold_kind_name(holder->kind));
    set_text(env, object, "waitsFor", holder->waits_for);
    set_int(env, object, "slot", holder->slot);
    for (size_t i = 0;
         description != nullptr && fl_description_slots(description, holder, i, &first, &last); i++)
        for (int64_t slot = first; slot <= last; slot++)
            append(env, slots, from_number(env, (double)slot));
    return object;
}

napi_value from_error(napi_env env, const struct fl_error_info *error)
{
    napi_value object = new_object(env);

    set_int(env, object, "code", error->code);
    set_count(env, object, "retryAfter", error->retry_after_ms);
    set_text(env, object, "reason", error->reason);
    set_text(env, object, "field", error->field);
    set_text(env, object, "message", error->message);
    if (error->holder.token != 0 || error->holder.fast_token.value != 0)
        napi_set_named_property(env, object, "holder", from_holder(env, &error->holder, nullptr));
    return object;
}

napi_value from_members(napi_env env, const struct fl_lock *lock)
{
    napi_value members = new_array(env);
    const struct fl_set_member *member;

    for (size_t i = 0; (member = fl_lock_member(lock, i)) != nullptr; i++) {
        napi_value object = new_object(env), slots = set_array(env, object, "slots");

        set_text(env, object, "name", member->name);
        set_int(env, object, "mode", (int)member->mode);
        set_count(env, object, "permits", member->limit);
        set_int(env, object, "slot", member->slot);
        for (uint32_t k = 0; member->slot != FL_NO_SLOT && k < member->take; k++)
            append(env, slots, from_number(env, member->slots[k]));
        append(env, members, object);
    }
    return members;
}

static napi_value from_waiter(napi_env env, const struct fl_waiter *waiter)
{
    napi_value object = new_object(env);

    set_text(env, object, "client", waiter->client);
    set_count(env, object, "waitingFor", waiter->waiting_for_ms);
    set_int(env, object, "mode", waiter->mode);
    return object;
}

napi_value from_description(napi_env env, const struct fl_description *description)
{
    napi_value object = new_object(env), holders = set_array(env, object, "holders"),
               waiters = set_array(env, object, "waiters"),
               blockers = set_array(env, object, "blockers");
    const struct fl_holder *blocker;

    for (size_t i = 0; i < description->n_holders; i++)
        append(env, holders, from_holder(env, &description->holders[i], description));
    for (size_t i = 0; i < description->n_waiters; i++)
        append(env, waiters, from_waiter(env, &description->waiters[i]));
    for (size_t i = 0; (blocker = fl_description_blocker(description, i)) != nullptr; i++)
        append(env, blockers, from_holder(env, blocker, description));
    set_count(env, object, "waiterCount", description->waiter_count);
    set_count(env, object, "limit", description->limit);
    set_count(env, object, "lockDelayLeft", description->lock_delay_left_ms);
    return object;
}

static napi_value from_list_item(napi_env env, const struct fl_list_item *item)
{
    napi_value object = new_object(env);

    set_text(env, object, "name", item->name);
    set_int(env, object, "mode", item->mode);
    set_count(env, object, "holders", item->holders);
    set_count(env, object, "waiters", item->waiters);
    set_text(env, object, "client", item->client);
    set_count(env, object, "token", item->token != 0 ? item->token : item->fast_token.value);
    set_count(env, object, "heldFor", item->held_for_ms);
    set_text(env, object, "value", item->value);
    set_text(env, object, "kind", fl_hold_kind_name(item->kind));
    return object;
}

napi_value from_listing(napi_env env, const struct fl_listing *listing)
{
    napi_value object = new_object(env), names = set_array(env, object, "names");

    for (size_t i = 0; i < listing->n_items; i++)
        append(env, names, from_list_item(env, &listing->items[i]));
    set_text(env, object, "nextPage", listing->next_page);
    return object;
}

static napi_value from_past_hold(napi_env env, const struct fl_past_hold *hold)
{
    napi_value object = new_object(env);

    set_text(env, object, "client", hold->client);
    set_text(env, object, "identity", hold->identity);
    set_count(env, object, "token", hold->token);
    set_int(env, object, "mode", hold->mode);
    set_count(env, object, "heldFor", hold->held_for_ms);
    set_count(env, object, "endedAgo", hold->ended_ago_ms);
    set_text(env, object, "cause", hold->cause);
    set_text(env, object, "by", hold->by);
    set_text(env, object, "reason", hold->reason);
    set_text(env, object, "value", hold->value);
    return object;
}

napi_value from_history(napi_env env, const struct fl_history *history)
{
    napi_value object = new_object(env), holds = set_array(env, object, "holds");

    for (size_t i = 0; i < history->n_holds; i++)
        append(env, holds, from_past_hold(env, &history->holds[i]));
    napi_set_named_property(env, object, "more", from_bool(env, history->more));
    set_count(env, object, "completeFor", history->complete_for_ms);
    set_count(env, object, "lossesCompleteFor", history->losses_complete_for_ms);
    return object;
}

napi_value from_watch_event(napi_env env, const struct fl_watch_event *event)
{
    napi_value object = new_object(env);

    set_int(env, object, "kind", event->kind);
    set_text(env, object, "name", event->name);
    set_text(env, object, "client", event->client);
    set_text(env, object, "cause", event->cause);
    set_count(env, object, "token", event->token);
    set_count(env, object, "index", event->index);
    set_int(env, object, "mode", event->mode);
    set_text(env, object, "value", fl_watch_event_value(event));
    return object;
}

napi_value from_leader(napi_env env, const struct fl_leader *leader)
{
    static const struct fl_leader nobody;
    napi_value object = new_object(env);

    if (leader == nullptr)
        leader = &nobody;
    set_text(env, object, "client", leader->client);
    set_text(env, object, "value", leader->value);
    set_count(env, object, "token", leader->token);
    return object;
}
