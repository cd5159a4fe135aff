--include common.lua
-- The grants of a session through gateways (gateway/fast/README.md). KEYS: its list. ARGV: operation, number, text,
-- how long a note lasts. One run can do several of the operations 'add', 'remove' and 'remove-own', each with its key and
-- its four arguments. The members of the sorted set are, by their scores:
--
--   0                  the seal: the last mark that may add no entries, or -1. Without it, Redis has lost the list;
--                      'lost' from the check that finds this until the next removal
--   a time in ms       notes until then: entries that were removed, and must not return
--   ENTRIES + TOKEN    entries, "TOKEN REQUEST CALL NAME"
--
-- The leader has a list deleted when its session ends, but only if the session has a mark. So only a list in use lasts
-- for a day. Any other, also one that a late command has created again, expires like a note.
local ENTRIES, PAGE, DAY_MS = 2 ^ 44, 1000, 86400000
local list, operation, number, text, note_ms = KEYS[1], ARGV[1], tonumber(ARGV[2]), ARGV[3], tonumber(ARGV[4])

-- '%.0f' is slow, and '%d' has 32 bits on some servers.
local function exact(score)
    if score < 1e9 then
        return string.format('%d', score)
    end
    return score < 2 ^ 52 and string.format('%d%09d', score / 1e9, score % 1e9) or string.format('%.0f', score)
end

local function members_at(score)
    score = exact(score)
    return redis.call('ZRANGEBYSCORE', list, score, score)
end

local function is_empty_after(score)
    return not redis.call('ZRANGEBYSCORE', list, '(' .. exact(score), '+inf', 'LIMIT', 0, 1)[1]
end

local function keep_for(ms)
    if ms == DAY_MS or redis.call('PTTL', list) < ms then
        redis.call('PEXPIRE', list, exact(ms))
    end
end

-- Gateways need no right to ZREM, so this removes all members with the score, and adds `members`: a score, its member, and
-- so on. The key must not vanish in between: while its slot moves, it could not be created again. A full server allows
-- ZADD after another write.
local function replace_at(score, members)
    if members[1] then
        redis.call('ZREMRANGEBYSCORE', list, 1, 1)
        redis.call('ZADD', list, 1, 'keeps the key')
    end
    score = exact(score)
    redis.call('ZREMRANGEBYSCORE', list, score, score)
    for member = 1, #members, 2 do
        redis.call('ZADD', list, exact(members[member]), members[member + 1])
    end
    if members[1] then
        redis.call('ZREMRANGEBYSCORE', list, 1, 1)
    end
end

local function now_ms()
    return math.floor(clock_us() / 1000)
end

local function drop_old_notes()
    redis.call('ZREMRANGEBYSCORE', list, 1, exact(now_ms()))
end

-- Returns the cursor of the next page, or '0', and the members. Equal scores stay on one page.
local function read_after(score)
    local from = '(' .. exact(score)
    local members = redis.call('ZRANGEBYSCORE', list, from, '+inf', 'LIMIT', 0, PAGE)
    if #members < PAGE then
        return {'0', members}
    end
    local edge = redis.call('ZRANGEBYSCORE', list, from, '+inf', 'WITHSCORES', 'LIMIT', PAGE - 1, 2)
    local last = exact(tonumber(edge[2]))
    if edge[4] ~= edge[2] then
        return {last, members}
    end
    return {last, redis.call('ZRANGEBYSCORE', list, from, last)}
end

-- Locks on different servers can have the same token.
local function is_of_name(entry)
    return string.match(entry, '^%d+ %d+ %d+ (.*)$') == text
end

-- Consecutive operations on one list read its seal once, and extend its life once.
local known_seal, is_extended

-- number: the mark; text: the entry. 0: it has a note. 1: listed. 2: sealed
local function add()
    if number <= (tonumber(known_seal or -1) or -1) then
        return 2
    end
    local score = ENTRIES + string.match(text, '^%d+')
    if redis.call('ZADD', list, 'NX', exact(score), text) == 1 then
        if not is_extended then
            keep_for(known_seal and DAY_MS or note_ms)
            is_extended = known_seal ~= nil -- without a seal, the key vanishes with its last entry
        end
        return 1
    end
    for _, entry in ipairs(members_at(score)) do
        if entry == text then
            return 1
        end
    end
    return 0
end

-- number: a token; text: a name. 1: it had entries
local function remove()
    local entries, rest, is_found = members_at(ENTRIES + number), {}, false
    -- A gateway needs no note for its own entry. But a retry may have added a second one, which its gateway would restore.
    if operation == 'remove-own' and #entries < 2 then
        note_ms = 0
    end
    for _, entry in ipairs(entries) do
        local is_meant = is_of_name(entry)
        is_found = is_found or is_meant
        if not is_meant or note_ms > 0 then
            rest[#rest + 1], rest[#rest + 2] = is_meant and now_ms() + note_ms or ENTRIES + number, entry
        end
    end
    if known_seal == 'lost' then
        known_seal = '-1'
        replace_at(0, {0, known_seal})
    end
    if is_found then
        replace_at(ENTRIES + number, rest)
        if note_ms > 0 then
            keep_for(note_ms)
            drop_old_notes()
        end
    end
    return is_found and 1 or 0
end

if operation == 'add' or operation == 'remove' or operation == 'remove-own' then
    local answers = {}
    for i = 1, #KEYS do
        list, operation, number, text, note_ms = KEYS[i], unpack(ARGV, 4 * i - 3, 4 * i)
        number, note_ms = tonumber(number), tonumber(note_ms)
        if list ~= KEYS[i - 1] then
            known_seal, is_extended = members_at(0)[1], false
        end
        answers[i] = operation == 'add' and add() or remove()
    end
    return #answers == 1 and answers[1] or answers
elseif operation == 'open' then -- 1: it has no entries
    if not members_at(0)[1] then
        redis.call('ZADD', list, 0, '-1')
    end
    keep_for(note_ms)
    return is_empty_after(ENTRIES) and 1 or 0
elseif operation == 'check' then -- 0: the list was lost
    local seal = members_at(0)[1]
    if not seal then
        redis.call('ZADD', list, 0, 'lost')
        keep_for(note_ms)
    end
    return seal and seal ~= 'lost' and 1 or 0
elseif operation == 'probe' then -- changes nothing, but fails where 'add' would, even on a full server
    return redis.call('ZADD', list, 'XX', 1, 'keeps the key')
elseif operation == 'read' then -- number: a cursor
    local page = read_after(math.max(number, ENTRIES))
    if number == 0 then
        keep_for(page[2][1] and members_at(0)[1] and DAY_MS or note_ms)
        drop_old_notes()
    end
    return page
elseif operation == 'read-all' then -- for the clean-up, which may fail later: also the notes
    if note_ms > 0 then
        redis.call('PEXPIRE', list, exact(note_ms))
    end
    return read_after(number)
elseif operation == 'undo' then -- text: the entry
    redis.call('ZREMRANGEBYSCORE', list, 1, 1) -- a write, for a full server
    redis.call('ZADD', list, exact(now_ms() + note_ms), text)
    keep_for(note_ms)
    drop_old_notes()
    return 0
elseif operation == 'find' then -- number: a token; text: a name. 1: it has entries
    for _, entry in ipairs(members_at(ENTRIES + number)) do
        if is_of_name(entry) then
            return 1
        end
    end
    return 0
elseif operation == 'seal' then -- number: the mark. 0: the list is not empty
    if not is_empty_after(0) then
        return 0
    end
    replace_at(0, {0, exact(math.max(number, tonumber(members_at(0)[1] or -1) or -1))})
    keep_for(DAY_MS)
    return 1
elseif operation == 'expire' then -- number: the time that an empty list has left
    return is_empty_after(0) and redis.call('PEXPIRE', list, exact(number)) or 0
end
return redis.call('DEL', list) -- 'clear'
