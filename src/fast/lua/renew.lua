-- KEYS: lock. ARGV: owner, request, token, ttl.
local value = redis.call('GET', KEYS[1])
if not value then
    return {0}
end
if not is_ours(value, ARGV[1], ARGV[2], ARGV[3]) then
    return {2}
end
return try('PEXPIRE', KEYS[1], ARGV[4]) or {1}
