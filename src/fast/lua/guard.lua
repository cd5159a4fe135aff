-- KEYS: strict prefixes. ARGV: "invoice/,payout/". A prefix expires after a minute, unless a
-- gateway renews it.
local now_ms = math.floor(clock_us() / 1000)
for prefix in string.gmatch(ARGV[1], '[^,]+') do
    redis.call('ZADD', KEYS[1], now_ms + 60000, prefix)
end
redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', now_ms)
return try('PEXPIRE', KEYS[1], 60000) or {1}
