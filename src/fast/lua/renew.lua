-- KEYS: locks. ARGV: for each run of locks with the same owner and ttl: their number, owner, ttl, and
-- " TOKEN " of each. Idle locks are most of a server's work, so the loop makes few strings and calls.
local call, find, keys, args = redis.pcall, string.find, KEYS, ARGV
local answers, done, at = {}, 0, 1
while args[at] do
    local count, start, ttl_ms = tonumber(args[at]), '1 ' .. args[at + 1] .. ' ', args[at + 2]
    for i = 1, count do
        local key, token = keys[done + i], args[at + 2 + i]
        local value = call('GET', key)
        local answer = value or {0}
        if type(value) == 'string' then
            local request_end = find(value, start, 1, true) == 1 and find(value, ' ', #start + 1, true)
            if request_end and find(value, token, request_end, true) == request_end then
                answer = call('PEXPIRE', key, ttl_ms) == 1 and 0 or try('PEXPIRE', key, ttl_ms) or {0}
            else
                answer = {2}
            end
        end
        answers[done + i] = answer
    end
    done, at = done + count, at + 3 + count
end
return #answers == 1 and answers[1] or answers
