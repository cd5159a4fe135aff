-- The waiters of a lock, in order. The queue decides who is asked first, never who may hold the lock.
--
--   LOCK\31queue          "FIRST LAST CALLED_MS": the range of tickets, and the start of the first one's turn
--   LOCK\31queue:TICKET   "NEXT SINCE_MS OWNER REQUEST PROCESS CLIENT": no waiter has a ticket between this and NEXT
--
-- So a step costs the same with thousands of waiters, and a silent waiter expires by itself.
local TURN_MS, SILENCE_MS, SKIPS_MAX = 100, 2500, 10000

-- The keys are not declared, so that locks also work without them: for a user who has no right to them, and while
-- they move between the nodes of a Redis Cluster. Such a queue stays as it is.
local is_out_of_reach = false

local function read_fields(key, pattern)
    local value = not is_out_of_reach and redis.pcall('GET', key)
    if type(value) == 'string' then
        return string.match(value, pattern)
    end
    is_out_of_reach = is_out_of_reach or type(value) == 'table'
end

local function write(...)
    if not is_out_of_reach then
        redis.pcall(...)
    end
end

-- nil: nobody waits. `publish` is the command that wakes waiters, or '' after an ASK: that node would take keys
-- that have not arrived for missing.
local function read_queue(lock, publish)
    is_out_of_reach = publish == ''
    local key = lock .. '\31queue'
    local first, last, called_ms = read_fields(key, '^(%d+) (%d+) (%d+)$')
    return first and {key = key, first = tonumber(first), last = tonumber(last), called_ms = tonumber(called_ms)}
end

-- Tickets start at the clock, so those of an earlier queue are lower.
local function new_queue(lock, now_ms)
    return {key = lock .. '\31queue', first = now_ms, last = now_ms - 1, called_ms = 0}
end

local function waiter_at(queue, ticket)
    if ticket < queue.first or ticket > queue.last then
        return nil
    end
    local key = queue.key .. ':' .. ticket
    local next, since_ms, id, process, client = read_fields(key, '^(%d+) (%d+) (%S+ %d+) (%x+) (.*)$')
    return next and {key = key, ticket = ticket, next = math.max(tonumber(next), ticket + 1),
                     since_ms = tonumber(since_ms), id = id, process = process, client = client}
end

-- The first ticket from this one on that may have a waiter, and that waiter.
local function waiter_from(queue, ticket)
    local limit = math.min(queue.last, ticket + SKIPS_MAX)
    while ticket <= limit do
        local waiter = waiter_at(queue, ticket)
        if waiter then
            return ticket, waiter
        end
        ticket = ticket + 1
    end
    return ticket
end

local function first_waiter(queue)
    local ticket, waiter = waiter_from(queue, queue.first)
    if ticket ~= queue.first then
        queue.first, queue.called_ms = ticket, 0
    end
    return waiter
end

local function remove_waiter(queue, waiter)
    write('DEL', waiter.key)
    if waiter.ticket == queue.first then
        queue.first, queue.called_ms = waiter.next, 0
    end
end

local function own_place(queue, ticket, id)
    local waiter = waiter_at(queue, ticket)
    return waiter and waiter.id == id and waiter
end

local function wake(waiter, publish, channel)
    return redis.pcall(publish, channel .. '\31' .. waiter.process, waiter.id)
end

-- A request gives up. If it was the first, its successor must learn that.
local function end_wait(queue, ticket, id, publish, channel)
    first_waiter(queue)
    local waiter = own_place(queue, ticket, id)
    if not waiter then
        return
    end
    remove_waiter(queue, waiter)
    local successor = ticket < queue.first and first_waiter(queue)
    if successor then
        wake(successor, publish, channel)
    end
end

-- Also moves `first` to a waiter.
local function save_queue(queue)
    first_waiter(queue)
    if queue.first > queue.last then
        write('DEL', queue.key)
    else
        write('SET', queue.key, queue.first .. ' ' .. queue.last .. ' ' .. queue.called_ms, 'PX', SILENCE_MS)
    end
end

-- For a free lock: tells the first waiter that it is its turn, and returns it. If that is `own_id`: nil, and it.
-- Drops waiters that have missed their turn, or do not listen. A new one may still be subscribing.
local function call_first(queue, publish, channel, now_ms, own_id)
    local function is_recent(time_ms)
        return math.abs(now_ms - time_ms) < TURN_MS -- the clock may go back
    end
    for _ = 1, SKIPS_MAX do
        local waiter = first_waiter(queue)
        if not waiter or waiter.id == own_id then
            return nil, waiter
        end
        if queue.called_ms == 0 then
            queue.called_ms = now_ms
        end
        local listeners = is_recent(queue.called_ms) and wake(waiter, publish, channel)
        if type(listeners) == 'number' and (listeners > 0 or is_recent(waiter.since_ms)) then
            return waiter
        end
        remove_waiter(queue, waiter)
    end
end
