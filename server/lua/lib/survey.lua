-- Survey: looks at the oldest sessions of a subject before one more is created, as many as may
-- live and a few more, and some in each step.
--
-- A step tells the next one what it has done and seen, which nobody else reads: the number
-- of sessions `evicted`; the number of steps that only `settled`; `all`, true where all sessions
-- have to go, and the ids `ended` for that; and the sessions `seen` alive, each id with its last
-- use, and with true if it is on the new one's device. One that has ended since has left the
-- index, unless a deadline or a wider cutoff ended it: whoever evicts it judges it again.

-- The most sessions that one step reads.
local LOOK_MAX = 60

local function no_progress()
  return { evicted = 0, settled = 0, all = false, ended = {}, seen = {} }
end

local function write_progress(progress, live)
  progress.seen = {}
  for _, s in ipairs(live) do
    progress.seen[s.id] = { s.last, s.is_on_device or false }
  end
  return cjson.encode(progress)
end

-- Returns what was found: `live`, oldest first, some of them with no more than `id` and `last`;
-- `gone`, dead for good, { id, session, finish, until_ms }, where the record may be gone as well;
-- `waiting`, which can be recovered; `counted`, the ids in the index that are not known to wait;
-- `on_device`, those of `live` on the device, where none are behind;
-- `has_room`, true where one more fits whatever lives, and some were read only to clear away what
-- does not; `is_known`, false where some were not read yet; `is_whole`, false where more are behind.
-- `device` is nil where no limit counts the sessions on it.
local function survey(subject, max, seen, device)
  local found = {
    live = {}, on_device = {}, gone = {}, waiting = {}, counted = 0,
    has_room = true, is_known = true, is_whole = true,
  }
  if subject == '' or max == 0 then
    return found
  end
  local index = index_key(subject)
  found.counted = count_walkable(index)
  if found.counted == 0 then
    return found
  end
  found.has_room = found.counted < max
  local ids = oldest_walkable(index, found.has_room and not device and LOOK_MAX or max + STEP_MAX)
  found.is_whole = found.has_room or found.counted == #ids

  local unread = {}
  for _, id in ipairs(ids) do
    if not seen[id] and #unread < LOOK_MAX then
      unread[#unread + 1] = id
    elseif not seen[id] then
      found.is_known = false
    end
  end
  local loaded = {}
  for position, s in ipairs(load_sessions(unread)) do
    loaded[unread[position]] = { session = s }
  end
  for _, id in ipairs(ids) do
    local s = loaded[id] and loaded[id].session
    local e = s and judge(s)
    if seen[id] then
      found.live[#found.live + 1] = { id = id, last = seen[id][1], is_on_device = seen[id][2] }
    elseif s and not e then
      s.is_on_device = device and redis.call('HGET', s.key, 'device') == device
      found.live[#found.live + 1] = s
    elseif s then
      local until_ms, recoverable = retained_until(s, e)
      if recoverable then
        found.waiting[#found.waiting + 1] = s
      else
        found.gone[#found.gone + 1] = { id = id, session = s, finish = e, until_ms = until_ms }
      end
    elseif loaded[id] then
      found.gone[#found.gone + 1] = { id = id }
    end
  end
  for _, s in ipairs(found.is_whole and found.live or {}) do
    if s.is_on_device then
      found.on_device[#found.on_device + 1] = s
    end
  end
  return found
end
