--include queue.lua
-- KEYS: token counter, strict prefixes, locks. ARGV: the command that wakes waiting clients, process; for each lock:
-- owner, request, ttl, client, name, ticket (0: none), the time that it has waited ('-': it will not wait).
-- A refusal that keeps a place ends with the ticket, and 1 for the first waiter.

-- '%.0f' is slow, and '%d' has 32 bits on some servers.
local function decimal(number)
    return number < 1e9 and tostring(number) or string.format('%d%09d', number / 1e9, number % 1e9)
end

local now_us = clock_us()
local now_ms = math.floor(now_us / 1000)
local since = decimal(now_ms)
local few_prefixes = redis.call('ZRANGEBYSCORE', KEYS[2], since, '+inf', 'LIMIT', '0', '32')
local first_token, next_token, last_token

-- Of a long list, asks only for the beginnings of this name: a prefix has at most 64 bytes.
local function strict_prefixes(name)
    if #few_prefixes < 32 then
        return few_prefixes
    end
    local beginnings = {}
    for len = 1, math.min(#name, 64) do
        beginnings[len] = string.sub(name, 1, len)
    end
    local expiries = redis.pcall('ZMSCORE', KEYS[2], unpack(beginnings))
    if expiries.err then -- the server or this user does not have the command
        return redis.call('ZRANGEBYSCORE', KEYS[2], since, '+inf')
    end
    for len, prefix in ipairs(beginnings) do
        if expiries[len] and tonumber(expiries[len]) >= now_ms then
            return {prefix}
        end
    end
    return {}
end

local function answer_held(key, value, by_owner, by_request, new_ttl_ms)
    local owner, request, token, ttl_ms = parse(value)
    if owner == by_owner and request == by_request then
        -- A repeated request gets the same grant, with a new lease.
        redis.call('PEXPIRE', key, new_ttl_ms)
        return tonumber(token)
    end
    local left_ms = redis.call('PTTL', key)
    if ttl_ms and (left_ms < 0 or left_ms > tonumber(ttl_ms)) then
        -- The server's clock went back since the key was written. The holder's lease ends at most
        -- one ttl from now (C40).
        left_ms = tonumber(ttl_ms)
        redis.call('PEXPIRE', key, left_ms)
    end
    return theirs(value, left_ms, now_ms)
end

local function take(key, owner, request, ttl_ms, client)
    -- Microseconds since 1970, or the last token + 1. A plain counter could issue a token twice after
    -- a failover lost its last value (C44).
    next_token = next_token or math.max(tonumber(redis.call('GET', KEYS[1]) or 0) + 1, now_us)
    local token = decimal(next_token)
    local ours = '1 ' .. owner .. ' ' .. request .. ' ' .. token .. ' ' .. ttl_ms .. ' ' .. since .. ' ' .. client
    local result = redis.pcall('SET', key, ours, 'NX', 'PX', ttl_ms)
    if result and result.ok then
        first_token, last_token, next_token = first_token or next_token, token, next_token + 1
        return next_token - 1
    end
    -- A full server refuses SET also for a lock that is held.
    local value = redis.pcall('GET', key)
    if type(value) ~= 'string' then
        return result or value
    end
    return answer_held(key, value, owner, request, ttl_ms)
end

-- A waiter that was dropped, but whose turn has come, returns to the front. Returns its ticket.
local function keep_place(queue, ticket, id, client, waited_ms)
    local waiter, next = own_place(queue, ticket, id), nil
    if waiter then
        next = waiter_from(queue, waiter.next)
    elseif ticket ~= 0 and ticket <= queue.first then
        ticket, next = queue.first - 1, queue.first
        queue.first, queue.called_ms = ticket, 0
    else
        ticket, next = queue.last + 1, queue.last + 2
        queue.last = ticket
    end
    local entry = table.concat({next, now_ms - waited_ms, id, ARGV[2], client}, ' ')
    write('SET', queue.key .. ':' .. ticket, entry, 'PX', SILENCE_MS)
    return ticket
end

local function channel_of(key, name)
    return string.sub(key, 1, -#name - #'lock:' - 1) .. 'free:' .. name
end

-- A free lock is for the first waiter, who then counts as its holder.
local function take_in_turn(queue, key, name, ticket, owner, request, ttl_ms, client)
    local id = owner .. ' ' .. request
    local called, own_first
    first_waiter(queue)
    if redis.pcall('GET', key) then
        queue.called_ms = 0
    elseif ticket == 0 or ticket > queue.first then
        called, own_first = call_first(queue, ARGV[1], channel_of(key, name), now_ms, id)
    end
    if called then
        return {2, math.min(queue.called_ms + TURN_MS - now_ms, TURN_MS), 0, 0, '', called.client}
    end
    local answer = take(key, owner, request, ttl_ms, client)
    if type(answer) == 'number' then
        -- A request has two places if the response with its first ticket was lost.
        for _, waiter in pairs({own_first or nil, own_place(queue, ticket, id) or nil}) do
            remove_waiter(queue, waiter)
        end
    end
    return answer
end

local function acquire(key, owner, request, ttl_ms, client, name, ticket, waited_ms)
    -- Checked here, because a client may not know a new prefix yet (X1).
    for _, prefix in ipairs(strict_prefixes(name)) do
        if string.sub(name, 1, #prefix) == prefix then
            return {3}
        end
    end
    local queue = read_queue(key, ARGV[1])
    local answer = queue and take_in_turn(queue, key, name, tonumber(ticket), owner, request, ttl_ms, client) or
                       take(key, owner, request, ttl_ms, client)
    local is_refused = type(answer) == 'table' and answer[1] == 2
    if is_refused and waited_ms ~= '-' then
        queue = queue or new_queue(key, now_ms)
        local kept = keep_place(queue, tonumber(ticket), owner .. ' ' .. request, client, waited_ms)
        answer[7] = is_out_of_reach and tonumber(ticket) or kept
        answer[8] = (is_out_of_reach or kept <= queue.first) and 1 or 0
    elseif is_refused and queue then
        end_wait(queue, tonumber(ticket), owner .. ' ' .. request, ARGV[1], channel_of(key, name))
    end
    if queue then
        save_queue(queue)
    end
    return answer
end

local answers = {}
for i = 1, #KEYS - 2 do
    answers[i] = acquire(KEYS[2 + i], unpack(ARGV, 7 * i - 4, 7 * i + 2))
end
local refusal = last_token and try('SET', KEYS[1], last_token)
if refusal then
    -- Nobody would release these locks, and their tokens could be issued again.
    for i, answer in ipairs(answers) do
        if type(answer) == 'number' and answer >= first_token then
            redis.pcall('DEL', KEYS[2 + i])
        end
    end
    return refusal
end
return #answers == 1 and answers[1] or answers
