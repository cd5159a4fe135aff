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
    local queue = read_queue(key, ARGV[1])
    if queue then
        queue.called_ms = 0
        call_first(queue, ARGV[1], channel, math.floor(clock_us() / 1000))
        save_queue(queue)
    end
    return 0
end

local answers = {}
for i = 1, #KEYS do
    answers[i] = release(KEYS[i], unpack(ARGV, 4 * i - 2, 4 * i + 1))
end
return #answers == 1 and answers[1] or answers
