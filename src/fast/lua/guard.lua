--include common.lua
--include try.lua
-- KEYS: strict prefixes. ARGV: "invoice/,payout/". A prefix expires after a minute, unless a
-- gateway renews it. The cluster's tag is a prefix that no name can have. It stays for a day, since
-- clients that have the servers' addresses need no gateway.
local now_ms = math.floor(clock_us() / 1000)
for prefix in string.gmatch(ARGV[1], '[^,]+') do
    redis.call('ZADD', KEYS[1], string.byte(prefix) == 31 and '+inf' or now_ms + 60000, prefix)
end
redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', now_ms)

-- For a long list, one more member tells prefixes.lua which lengths occur. Its score of 0 hides it from older clients, and
-- makes the gateways of every release remove it above, so it never lacks a prefix. With its 65 bytes, it also makes Redis
-- store the set as a hash table, instead of a list that each look-up must search (zset-max-listpack-value).
local prefixes = redis.call('ZRANGEBYSCORE', KEYS[1], now_ms, '+inf')
if #prefixes >= 32 then
    local lengths = {}
    for len = 1, 64 do
        lengths[len] = '0'
    end
    for _, prefix in ipairs(prefixes) do
        lengths[#prefix] = '1'
    end
    redis.call('ZADD', KEYS[1], 0, table.concat(lengths, '', 1, 64) .. '\31')
end
return try('PEXPIRE', KEYS[1], 86400000) or {1}
