-- KEYS: lock.
local value = redis.pcall('GET', KEYS[1])
if type(value) == 'table' and string.sub(value.err, 1, 9) ~= 'WRONGTYPE' then
    return value
end
if type(value) ~= 'string' then
    return {0}
end
return theirs(value, redis.call('PTTL', KEYS[1]), math.floor(clock_us() / 1000))
