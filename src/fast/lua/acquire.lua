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

local function acquire(key, owner, request, ttl_ms, client, name, ticket, waited_ms)
    -- Checked here, because a client may not know a new prefix yet (X1).
    for _, prefix in ipairs(strict_prefixes(name)) do
        if string.sub(name, 1, #prefix) == prefix then
            return {3}
        end
    end
    local header = queue_header(key, ARGV[1])
    local answer = not header and take(key, owner, request, ttl_ms, client)
    if type(answer) == 'number' or (answer and waited_ms == '-') then
        return answer
    end

    local channel = string.sub(key, 1, -#name - #'lock:' - 1) .. 'free:' .. name
    local queue, id = open_queue(key, header, now_ms, ARGV[1], channel), owner .. ' ' .. request
    ticket = tonumber(ticket)
    if answer or redis.pcall('GET', key) then
        queue.end_turn()
    else
        -- A free lock is for the first waiter, who counts as its holder.
        local called, again_ms = queue.call_first(ticket, id)
        answer = called and {2, again_ms, 0, 0, '', called}
    end
    answer = answer or take(key, owner, request, ttl_ms, client)
    if type(answer) == 'number' then
        queue.serve(ticket, id)
    elseif answer[1] == 2 and waited_ms == '-' then
        queue.leave(ticket, id)
    elseif answer[1] == 2 then
        answer[7], answer[8] = queue.stay(ticket, id, ARGV[2], client, now_ms - waited_ms)
    end
    queue.save()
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
