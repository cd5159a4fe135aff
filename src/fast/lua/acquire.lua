-- KEYS: lock, token counter, strict prefixes. ARGV: owner, request, ttl, client, name.
local now_us = clock_us()
local now_ms = math.floor(now_us / 1000)

-- Of a long list, asks only for the beginnings of this name: a prefix has at most 64 bytes.
local function strict_prefixes()
    local few = redis.call('ZRANGEBYSCORE', KEYS[3], now_ms, '+inf', 'LIMIT', '0', '32')
    if #few < 32 then
        return few
    end
    local beginnings = {}
    for len = 1, math.min(#ARGV[5], 64) do
        beginnings[len] = string.sub(ARGV[5], 1, len)
    end
    local expiries = redis.pcall('ZMSCORE', KEYS[3], unpack(beginnings))
    if expiries.err then -- the server or this user does not have the command
        return redis.call('ZRANGEBYSCORE', KEYS[3], now_ms, '+inf')
    end
    for len, prefix in ipairs(beginnings) do
        if expiries[len] and tonumber(expiries[len]) >= now_ms then
            return {prefix}
        end
    end
    return {}
end

-- Checked here, because a client may not know a new prefix yet (X1).
for _, prefix in ipairs(strict_prefixes()) do
    if string.sub(ARGV[5], 1, #prefix) == prefix then
        return {3, prefix}
    end
end

local value = redis.call('GET', KEYS[1])
if value then
    local owner, request, token, ttl_ms = parse(value)
    if owner == ARGV[1] and request == ARGV[2] then
        -- A repeated request gets the same grant, with a new lease.
        redis.call('PEXPIRE', KEYS[1], ARGV[3])
        return {1, tonumber(token)}
    end
    local left_ms = redis.call('PTTL', KEYS[1])
    if ttl_ms and (left_ms < 0 or left_ms > tonumber(ttl_ms)) then
        -- The server's clock went back since the key was written. The holder's lease ends at most
        -- one ttl from now (C40).
        left_ms = tonumber(ttl_ms)
        redis.call('PEXPIRE', KEYS[1], left_ms)
    end
    return theirs(value, left_ms, now_ms)
end

-- Microseconds since 1970, or the last token + 1. A plain counter could issue a token twice after a
-- failover lost its last value (C44).
local last = tonumber(redis.call('GET', KEYS[2]) or 0)
local token = string.format('%.0f', math.max(last + 1, now_us))
redis.call('SET', KEYS[2], token)
redis.call('SET', KEYS[1],
    string.format('1 %s %s %s %s %.0f %s', ARGV[1], ARGV[2], token, ARGV[3], now_ms, ARGV[4]), 'PX', ARGV[3])
return {1, tonumber(token)}
