--include queue.lua
-- KEYS: lock. ARGV: the command that wakes waiting clients, owner, request, ticket, channel.
local queue = read_queue(KEYS[1], ARGV[1])
if queue then
    end_wait(queue, tonumber(ARGV[4]), ARGV[2] .. ' ' .. ARGV[3], ARGV[1], ARGV[5])
    save_queue(queue)
end
return 0
