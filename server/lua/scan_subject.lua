#!lua flags=allow-oom
-- scan_subject: runs one step of a scan for the stored sessions of a subject. Writes nothing.
--
-- KEYS[1]  head
-- ARGV[1…2]  as lib/log.lua says
-- ARGV[3]  JSON: partition; subject (a digest); archive (true to scan the archive queue); after
--          (the cursor of the previous step, absent in the first)
-- ARGV[4]  for the archive, bytes that a packed record must contain
--
-- Returns the next cursor, which is empty at the end, and then the matches: session ids, or pairs
-- of id and packed record from the archive queue.
--
-- Ended sessions are not in the subject's index, so the scan continues in the expiry queue, whose
-- members name the subject. Scanning only the queue would miss sessions, because a member is
-- renamed when its session ends. A cursor is `<generation>-<phase><Redis cursor>`, and is valid only
-- in its log generation, as in find_sessions.lua.

-- luacheck: read globals require_head require_same_run prefix head text index_key

-- @include lib/base.lua

local command = cjson.decode(ARGV[3])

-- @include lib/log.lua

-- Small scans keep the number of matches close to SCAN_COUNT. Archive entries are much larger than
-- queue members, so a step reads fewer of them.
local SCAN_COUNT = 25
local SCANS_MAX = command.archive and 2 or 32

require_head({})
require_same_run()
local gen, phase, cursor = string.match(command.after or '', '^(%d+)-([iqa])(%d+)$')
if tonumber(gen) ~= head.gen or (phase == 'a') ~= (command.archive == true) then
  phase, cursor = command.archive and 'a' or 'i', '0'
end

local index = index_key(command.subject)
local matches = {}

local function scan()
  if phase == 'a' then
    return redis.call('HSCAN', prefix .. 'e:r', cursor, 'COUNT', SCAN_COUNT)
  elseif phase == 'i' then
    return redis.call('ZSCAN', index, cursor, 'COUNT', SCAN_COUNT)
  end
  return redis.call('ZSCAN', prefix .. 'x', cursor, 'MATCH', '*:' .. command.subject .. '*', 'COUNT', SCAN_COUNT)
end

local function collect(member, value)
  local id = string.match(member, '^[^:]+')
  if phase == 'a' then
    if string.find(value, ARGV[4], 1, true) then
      matches[#matches + 1] = id
      matches[#matches + 1] = value
    end
  -- A record that is not marked as ended was in the index throughout the first phase.
  elseif phase == 'i' or redis.call('HGET', prefix .. 's:' .. id, 'state') ~= 'A' then
    matches[#matches + 1] = id
  end
end

for _ = 1, SCANS_MAX do
  local found = scan()
  for position = 1, #found[2], 2 do
    collect(found[2][position], found[2][position + 1])
  end
  cursor = found[1]
  if cursor == '0' and phase ~= 'i' then
    return { '', unpack(matches) }
  elseif cursor == '0' then
    phase = 'q'
  end
  if #matches >= SCAN_COUNT then
    break
  end
end
return { text(head.gen) .. '-' .. phase .. cursor, unpack(matches) }
