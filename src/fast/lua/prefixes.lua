-- For a long list of strict prefixes: asks only for the beginnings of this name that are as long as some prefix (guard.lua).
-- After a write by an older gateway, any length up to 64 bytes can occur.
local function look_up_prefixes(key, name, now_ms)
    local lengths = redis.call('ZRANGEBYSCORE', key, '0', '0')[1] or string.rep('1', 64)
    local beginnings, n, sub = {}, 0, string.sub
    for len in string.gmatch(sub(lengths, 1, #name), '()1') do
        n = n + 1
        beginnings[n] = sub(name, 1, len)
    end
    if n == 0 then
        return {}
    end
    local expiries = redis.pcall('ZMSCORE', key, unpack(beginnings))
    if expiries.err then -- the server or this user does not have the command
        return redis.call('ZRANGEBYSCORE', key, now_ms, '+inf')
    end
    for i = 1, n do
        if expiries[i] and tonumber(expiries[i]) >= tonumber(now_ms) then
            return {beginnings[i]}
        end
    end
    return {}
end
