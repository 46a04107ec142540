-- History: which history of the log this Redis holds, compared with what the calling
-- replica has seen.
--
-- The memory store has no twin: its history is the process.

-- The ms that a replica keeps away from a Redis that it left for one without its history.
local RETURN_MS = 30000

-- Names this Redis where it did not go on with the log that the replica saw last: 'elsewhere'
-- if nothing of that is here, 'begun' if the replica saw none and the log begins here.
local function compare_place(seen, own, former)
  if not seen.rid then
    local has_past = head.gen and (head.rid ~= own or redis.call('HGET', head_key, 'fork:first'))
    return has_past and '' or 'begun'
  end
  if seen.rid == own or seen.rid == former or head.gen == known_gen then
    return ''
  end
  return redis.call('HGET', head_key, 'fork:' .. text(known_gen)) and '' or 'elsewhere'
end

-- Returns true where a generation has to be opened, and what there is to tell of it; it
-- refuses a Redis that holds an older history than is elsewhere. `seen` has the replication
-- id under which the replica saw the log last, `rid`, nil where it has not; the ms since,
-- `unseen`; and where that Redis had nothing of the log that it followed before, the last
-- place of that one, `left`.
--
-- Another replication id than the head's: Redis was started or promoted. What it has is
-- all there is, and it may be less than there was.
--
-- A log that ends before what was seen, under the id that the head carries already:
--
-- - Under the very id it was seen under, older data was put into the same run of Redis
--   (RESTORE, DEBUG RELOAD). What lies above is gone.
-- - Under an id that followed on that one, this Redis was promoted in its place. What was
--   written there since is gone.
-- - Under another id it is a primary that was replaced, and does not know it yet. The
--   newer history lives elsewhere. To write here, or to say "valid", would be wrong.
-- - Under another id, but in a generation that was opened after the replica saw the log
--   last: another replica opened it, on data that was restored under a slow clock. One
--   that was replaced opened its generation long before.
-- - The Redis seen last had nothing of the log before it, so it replaced nobody: a name led
--   to the wrong one. Two that take turns under one name would both be answered for, so
--   the replica returns only once it has heard nothing of the other for a while.
-- - The instance relies on votes, and has not seen the newer log for `window` ms. That log may
--   never have had a majority, so the voters decide. On Redis Enterprise, the service's proxy does.
local function compare_history(seen)
  local info = read_info('replication')
  local own, former = info_field(info, 'master_replid:'), info_field(info, 'master_replid2:')
  local found = compare_place(seen, own, former)
  if not head.gen or head.rid ~= own then
    return true, found
  end
  if not is_older_than_known() then
    return false, found
  end
  if seen.rid == own then
    return true, 'restored'
  end
  -- By the machine's clock alone: `now` may be far ahead of one that is slow.
  local age = clock - tonumber(redis.call('HGET', head_key, 'opened') or 0)
  if seen.rid == former or (age >= 0 and age < seen.unseen) then
    return true, ''
  end
  if seen.window and seen.unseen >= seen.window then
    return true, ''
  end
  local left = seen.left
  if left and seen.unseen >= RETURN_MS and not is_before(head.gen, head.seq, left[1], left[2]) then
    return true, 'returned'
  end
  error({ err = 'DEPOSED another Redis has a newer history of this partition' })
end
