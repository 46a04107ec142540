-- The shares of the audit trail: who holds how much of it, and whose oldest entry goes.
--
-- A partition has the trails `audit` for changes, `denied` for refusals, `expired`, and the two of
-- lib/routine_trail.lua. Each is a
-- sorted set `a:<trail>` of entries by place, which is the instant in ms times 1024, and
-- more for the next ones of that instant. A full trail takes the oldest entry of the
-- caller who has most and, of that caller's, of the tenant that has most. So a flood
-- pushes out its own entries and those of nobody who holds less. To find them:
--
--   a:<trail>:c             callers by their number of entries
--   a:<trail>:c:<caller>    the owners of one caller, which are its tenants, by the same
--   a:<trail>:o:<owner>     the places of one owner's entries, oldest first
--
-- A stream would be smaller, but gives no memory back for what is deleted from between:
-- with nine of ten entries gone it stays ten times as large.

local PLACES_PER_MS = 1024
-- An entry is its chain, see lib/audit.lua, and its fields as JSON.
local CHAIN_LENGTH = 40
-- The size of `a:expired:e`, which scores owners by the offset of their latest evicted expiry.
local EVICTED_OWNERS_MAX = 1000

local function trail_key(trail)
  return prefix .. 'a:' .. trail
end

-- @include lib/routine_trail.lua

-- A caller and an owner as keys name them: by digests, for nobody's text is in a key.
local function share_of(caller, tenant)
  local owner = redis.sha1hex(text(#caller) .. ':' .. caller .. tenant)
  return string.sub(redis.sha1hex(caller), 1, 16), string.sub(owner, 1, 16)
end

local function fields_of(entry)
  return cjson.decode(string.sub(entry, CHAIN_LENGTH + 1))
end

local function lower_share(key, member)
  if redis.call('ZADD', key, 'INCR', '-1', member) + 0 <= 0 then
    redis.call('ZREM', key, member)
  end
end

-- Takes the oldest entry of an owner away. `exported` is the place up to which the trail was
-- written out, if somebody does that. The counts of `next_by` and `next_owner` are not lowered,
-- because their new entry replaces this one.
local function drop_oldest(trail, exported, by, owner, next_by, next_owner)
  local key = trail_key(trail)
  local place = redis.call('LPOP', key .. ':o:' .. owner)
  if owner ~= next_owner then
    lower_share(key .. ':c:' .. by, owner)
  end
  if by ~= next_by then
    lower_share(key .. ':c', by)
  end
  if place then
    redis.call('ZREMRANGEBYSCORE', key, place, place)
    if exported and tonumber(place) > tonumber(exported) then
      redis.call('HINCRBY', head_key, 'missed:' .. trail, 1)
    end
    -- Note the owner, so that only watchers of its tenant get a gap (read_expiries.lua).
    if trail == 'expired' or trail == 'routine_expired' then
      local evicted = trail_key('expired') .. ':e'
      add_to_head('traced', 1)
      if redis.call('ZADD', evicted, place, owner) == 1 and redis.call('ZCARD', evicted) > EVICTED_OWNERS_MAX then
        redis.call('ZREM', evicted, redis.call('ZRANGE', evicted, 0, 0)[1])
      end
    end
  end
end

-- Deletes the oldest entry of a trail, which is also the oldest of its owner.
local function drop_entry(trail, exported, entry)
  local fields = fields_of(entry)
  drop_oldest(trail, exported, share_of(fields.caller or '', fields.tenant or ''))
  -- An entry that its owner does not list would otherwise hold up all later ones.
  redis.call('ZREM', trail_key(trail), entry)
end

-- Makes room in a trail that would have `excess` entries too many. It takes two away at most,
-- so that a lowered limit is reached by and by.
-- Returns how many, then the caller and owner of the last one. If either is that of the new entry,
-- it still counts the entry that went, and must not count the new one.
local function make_room(trail, exported, excess, next_by, next_owner)
  local key = trail_key(trail)
  local surplus = math.min(2, excess)
  local by, owner
  for left = surplus, 1, -1 do
    by, owner = redis.call('ZRANGE', key .. ':c', '0', '0', 'REV')[1], nil
    if by then
      owner = redis.call('ZRANGE', key .. ':c:' .. by, '0', '0', 'REV')[1] or ''
      -- The next turn chooses by the counts, so only the last one may leave them as they are.
      drop_oldest(trail, exported, by, owner, left == 1 and next_by, left == 1 and next_owner)
    else
      -- Somebody else wrote here: an entry that nobody owns.
      redis.call('ZREM', key, redis.call('ZRANGE', key, 0, 0)[1])
    end
  end
  return surplus, by, owner
end
