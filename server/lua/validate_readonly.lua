#!lua flags=no-writes,allow-oom
-- validate_readonly: answers tokens where Redis refuses every write.
--
-- KEYS[1]   head
-- KEYS[2…]  sessions, one for each question
-- ARGV[1]   the questions, 87 characters each: the digests of token (64) and tenant (22), then 1
--           where a VALID outcome counts as a use, else 0
-- ARGV[2]   JSON of the options of the questions that have any, by number from 1, or empty
--
-- Returns a list of strings, as lib/answer.lua says.
--
-- A variant of validate_session, used only after MISCONF (the disk is full): sessions
-- go on, uses are not recorded. A script without writes also runs on a replica, where the
-- answer may be long out of date, so this one checks the role itself. It also runs on a primary
-- that has lost its replicas, because MISCONF is reported before NOREPLICAS: its answer counts
-- only where link/replica-proofs.ts proves that they follow.

-- @include lib/base.lua
-- @include lib/enterprise.lua
-- @include lib/liveness.lua
-- @include lib/cutoff.lua
-- @include lib/session.lua
-- @include lib/token_slots.lua
-- @include lib/token_family.lua
-- @include lib/address.lua
-- @include lib/checks.lua
-- @include lib/answer.lua

may_write = false
if not string.find(read_info('replication'), 'role:master', 1, true) then
  error({ err = 'NOTPRIMARY this Redis may not be the primary any more' })
end
return answer_rest({}, ARGV[2] ~= '' and cjson.decode(ARGV[2]))
