#!lua flags=allow-oom
-- keep_ticket: reads a ticket, writes one that is missing, and keeps it for longer.
--
-- KEYS[1]  head
-- ARGV[1]  JSON: ticket; keep (ms, absent: nothing is written); session (what a new ticket
--          holds, absent: none is made)
--
-- Returns what the ticket holds, or nil where there is none. Where Redis is nearly full
-- (lib/room.lua), a new ticket is an error. A mapping that Redis lost is void if its session was
-- revoked (lib/lost_imports.lua).

-- @include lib/base.lua
-- @include lib/room.lua
-- @include lib/ticket.lua
-- @include lib/lost_imports.lua

-- More than for sessions, so that the last one that was created gets its ticket.
local ROOM = 0.9

local command = cjson.decode(ARGV[1])
require_head({})
refuse_moving_slot()
local id, ends_at = read_ticket(command.ticket)
local lost = not id and read_lost_import(command.ticket)
if lost and is_import_revoked(lost) then
  id, ends_at = '', now
end
if not id and command.keep and command.session then
  require_room(ROOM)
  id, ends_at = command.session, now
end
if id and command.keep and now + command.keep > ends_at then
  write_ticket(command.ticket, id, command.keep)
end
return id
