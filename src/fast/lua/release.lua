--include queue.lua
-- KEYS: locks. ARGV: the command that wakes waiting clients; for each lock: owner, request, token,
-- channel.

local function release(key, owner, request, token, channel)
    local value = redis.pcall('GET', key)
    if type(value) ~= 'string' then
        return value or {0}
    end
    if not is_ours(value, owner, request, token) then
        return {2}
    end
    local refusal = try('DEL', key)
    if refusal then
        return refusal
    end
    -- The user may have no right to channels. Waiters also poll.
    redis.pcall(ARGV[1], channel, '')
    local header = queue_header(key, ARGV[1])
    if header then
        local queue = open_queue(key, header, math.floor(clock_us() / 1000), ARGV[1], channel)
        queue.end_turn()
        queue.call_first(0)
        queue.save()
    end
    return 0
end

local answers = {}
for i = 1, #KEYS do
    answers[i] = release(KEYS[i], unpack(ARGV, 4 * i - 2, 4 * i + 1))
end
return #answers == 1 and answers[1] or answers
