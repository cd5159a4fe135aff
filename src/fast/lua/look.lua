--include queue.lua
-- KEYS: lock. ARGV: the first ticket and the number of the waiters to show. The answer ends with {the number of all
-- waiters, the ticket after those shown or 0, then the client and waiting time of each}.
local value = redis.pcall('GET', KEYS[1])
if type(value) == 'table' and string.sub(value.err, 1, 9) ~= 'WRONGTYPE' then
    return value
end
local now_ms = math.floor(clock_us() / 1000)
local answer = type(value) == 'string' and theirs(value, redis.call('PTTL', KEYS[1]), now_ms) or {0, 0, 0, 0, '', ''}
local queue, from, left = read_queue(KEYS[1]), tonumber(ARGV[1]), tonumber(ARGV[2])
local page, waiter = {0, 0}, queue and first_waiter(queue)
while waiter do
    page[1] = page[1] + 1
    if waiter.ticket >= from and left > 0 then
        page[#page + 1], page[#page + 2], left = waiter.client, now_ms - waiter.since_ms, left - 1
    elseif waiter.ticket >= from and page[2] == 0 then
        page[2] = waiter.ticket
    end
    waiter = select(2, waiter_from(queue, waiter.next))
end
answer[7] = page
return answer
