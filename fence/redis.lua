#!lua name=fencelock
-- Fencelock's fence for Redis (7 and later): a function library that stores the highest token seen
-- for each resource in a key of its own, and rejects lower ones. Load it once on every primary:
--
--     fencelock fence redis | redis-cli -x FUNCTION LOAD REPLACE
--
-- The lock holder claims before its first read, and writes through the library:
--
--     FCALL fencelock_claim 1 fence:{INV-55102} 417
--     FCALL fencelock_write 2 fence:{INV-55102} invoice:{INV-55102} 417 HSET state paid
--
-- fencelock_write runs COMMAND KEY ARGS... on the second key if the token was claimed and is still
-- the highest. Check and write are atomic, because Redis runs one function at a time; a check
-- before a MULTI would not be. An equal token is accepted. The braces keep both keys on one shard
-- of a Redis Cluster.
--
-- The fence is as durable as the data next to it: after a failover that lost writes, an old token
-- can be accepted until the next claim. The server must not evict fence keys.

-- Tokens are below 2^53, so Lua's numbers hold them exactly. Drivers send a float as "417.0".
local function parse(text)
    local digits = text and (string.match(text, '^[1-9]%d*$') or string.match(text, '^([1-9]%d*)%.0+$'))
    if not digits or tonumber(digits) > 2 ^ 53 then
        return nil
    end
    return tonumber(digits)
end

-- A fence key has the highest token that was claimed. Once the name has had permits, this separator and
-- the highest token of a permit follow. Earlier versions of this kit read the key as one number, and a
-- fraction with so many zeros does not change its value.
local BEFORE_PERMIT = '.00000000000000000000'

-- Returns both tokens of a fence key as text, with '0' for none.
local function tokens_of(key)
    local claimed, permit = string.match(redis.call('GET', key) or '0', '^([^.]+)%.?0*(.*)$')
    return claimed, permit ~= '' and permit or '0'
end

local function higher(one, other)
    return tonumber(one) > tonumber(other) and one or other
end

-- The server's policy if it evicts keys without an expiry. Also nil if the user may not run INFO.
local function eviction_policy()
    local memory = redis.pcall('INFO', 'memory')
    if type(memory) ~= 'string' or string.find(memory, '\nmaxmemory:0\r', 1, true) then
        return nil
    end
    return string.match(memory, '\nmaxmemory_policy:(allkeys%S+)')
end

local function refuse(kind, key, token, what)
    return redis.error_reply(string.format('%s token %s for "%s" %s', kind, token, key, what))
end

local function stale(key, token, seen)
    return refuse('FENCELOCK_STALE', key, token,
                  'is stale: ' .. seen .. ' has been seen; acquire the lock again before anything else')
end

local function claim(keys, args)
    local token = parse(args[1])
    if #keys ~= 1 or #args ~= 1 or not token then
        return redis.error_reply('FENCELOCK_ARGUMENT a claim needs one key and a token above 0')
    end
    local seen = higher(tokens_of(keys[1]))
    if tonumber(seen) > token then
        return stale(keys[1], args[1], seen)
    end
    -- A key that was evicted looks like one that was never claimed.
    local policy = seen == '0' and eviction_policy()
    if policy then
        return refuse('FENCELOCK_EVICTION', keys[1], args[1], 'cannot be checked: maxmemory-policy ' ..
                      policy .. ' evicts fence keys; set noeviction or a volatile policy')
    end
    redis.call('SET', keys[1], string.format('%.0f', token))
    return redis.status_reply('OK')
end

local function write(keys, args)
    local token = parse(args[1])
    if #keys ~= 2 or keys[1] == keys[2] or #args < 2 or not token then
        return redis.error_reply('FENCELOCK_ARGUMENT a write needs two different keys, a token above 0 and a command')
    end
    local claimed, permit = tokens_of(keys[1])
    local seen = higher(claimed, permit)
    if tonumber(seen) > token then
        return stale(keys[1], args[1], seen)
    end
    if tonumber(claimed) < token then
        return refuse('FENCELOCK_UNCLAIMED', keys[1], args[1], 'was not claimed; claim before the first read')
    end
    return redis.call(args[2], keys[2], unpack(args, 3))
end

-- For counted locks: the first key is the fence of the name, where a permit refuses only exclusive
-- holders. The slot has a fence key of its own.
--
--     FCALL fencelock_claim_slot 2 fence:{gpu} slot:{gpu}:3 417
--     FCALL fencelock_write_slot 3 fence:{gpu} slot:{gpu}:3 job:{gpu}:3 417 SET done
local function for_slot(action)
    return function(keys, args)
        local token = parse(args[1])
        if #keys < 2 or keys[1] == keys[2] or keys[1] == keys[3] or not token then
            return redis.error_reply('FENCELOCK_ARGUMENT a slot needs a key of its own after that of its name, ' ..
                                     'and a token above 0')
        end
        local seen, permit = tokens_of(keys[1])
        if tonumber(seen) > token then
            return stale(keys[1], args[1], seen)
        end
        local reply = action({unpack(keys, 2)}, args)
        if action == claim and not reply.err and tonumber(permit) < token then
            redis.call('SET', keys[1], string.format('%s%s%.0f', seen, BEFORE_PERMIT, token))
        end
        return reply
    end
end

redis.register_function('fencelock_claim', claim)
redis.register_function('fencelock_write', write)
redis.register_function('fencelock_claim_slot', for_slot(claim))
redis.register_function('fencelock_write_slot', for_slot(write))
