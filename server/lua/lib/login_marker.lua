-- Finds out whether the log has an event that may refuse a login. The authority instance makes the
-- decision (rpc/session/login-markers.ts), and this check makes it atomic with the creation.

-- luacheck: read globals head log_key parse_revision

-- Must match `UNCHECKED_EVENTS_MAX` in `store/commands/create-session.ts`.
local UNCHECKED_EVENTS_MAX = 100
-- The number of events that count as one unit of work in lib/batch.lua.
local EVENTS_PER_WORK = 8

-- True if all events after the revision `checked` are in the log, and each is about a single session
-- or another subject. False also if there are too many to read.
local function is_log_harmless_after(checked, subject, budget)
  local gen, seq = parse_revision(checked)
  local count = head.seq - seq
  if gen ~= head.gen or count < 0 or count > UNCHECKED_EVENTS_MAX then
    return false
  end
  budget.left = budget.left - count / EVENTS_PER_WORK
  local entries = count > 0 and redis.call('XRANGE', log_key, '(' .. checked, '+') or {}
  for _, entry in ipairs(entries) do
    local fields, event = entry[2], {}
    for position = 1, #fields, 2 do
      event[fields[position]] = fields[position + 1]
    end
    if event.on ~= 'session' and (event.on ~= 'subject' or event.subject == subject) then
      return false
    end
  end
  return #entries == count
end
