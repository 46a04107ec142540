#!lua flags=allow-oom
-- validate_session: answers tokens of one partition, each as if it were alone, and records their use.
--
-- KEYS[1]   head
-- KEYS[2…]  sessions, one for each question
-- ARGV[1]   the questions, 87 characters each: the digests of token (64) and tenant (22), then 1
--           where a VALID outcome counts as a use, else 0
-- ARGV[2]   JSON of the options of the questions that have any, by number from 1, or empty
--
-- Returns a list of strings, as lib/answer.lua says.
--
-- The deadlines in the record decide; the key's own TTL only frees its memory.
-- Cutoffs, deadlines and the head are read in the same step, so that a reply can be
-- compared with the log by its revision.

local replies = {}
local options = ARGV[2] ~= '' and cjson.decode(ARGV[2])

-- @include lib/fast_path.lua
-- @include lib/base.lua
-- @include lib/liveness.lua
-- @include lib/cutoff.lua
-- @include lib/session.lua
-- @include lib/token_slots.lua
-- @include lib/token_family.lua
-- @include lib/address.lua
-- @include lib/checks.lua
-- @include lib/answer.lua

return answer_rest(replies, options)
