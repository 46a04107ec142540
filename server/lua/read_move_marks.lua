#!lua flags=allow-oom
-- read_move_marks: reads the marks that cover a session of an old store (lib/move_marks.lua).
--
-- KEYS[1]  head
-- ARGV[1]  JSON: tenant, client, subject (digests; the subject is empty for an anonymous session),
--          tenant_id
--
-- Returns the log's head, the fields `v:` and `full:`, and the cutoff fields. A missing one is empty.

-- luacheck: read globals head text require_head refuse_moving_slot cutoff_fields lost_key tenant_field

-- @include lib/base.lua
-- @include lib/cutoff.lua
-- @include lib/lost_imports.lua
-- @include lib/move_marks.lua

local command = cjson.decode(ARGV[1])
require_head({})
refuse_moving_slot()
local full = tenant_field('full', command.tenant_id)
local marks = redis.call('HMGET', lost_key, 'v:' .. command.subject, full, unpack(cutoff_fields(command)))
for position = 1, #marks do
  marks[position] = marks[position] or ''
end
return { text(head.gen) .. '-' .. text(head.seq), unpack(marks) }
