-- KEYS: lock. ARGV: owner, request, token, command and channel to wake waiting clients.
-- For a release by token also KEYS: its note. ARGV: ttl, channel for gateways, name.
local value = redis.call('GET', KEYS[1])
if not value then
    return {0}
end
if not is_ours(value, ARGV[1], ARGV[2], ARGV[3]) then
    return {2}
end
redis.call('DEL', KEYS[1])
-- The user may have no right to channels. Waiters also poll.
redis.pcall(ARGV[4], ARGV[5], '')
if KEYS[2] then
    -- For the gateway that got the grant.
    redis.pcall('SET', KEYS[2], ARGV[1], 'PX', ARGV[6])
    redis.pcall('PUBLISH', ARGV[7], ARGV[1] .. ' ' .. ARGV[3] .. ' ' .. ARGV[8])
end
return {1}
