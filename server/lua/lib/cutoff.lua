-- Cutoffs: ending many sessions by one field of the head. The memory store's twin is
-- server/src/session/rules/cutoff.ts; test/contract/rules/cutoff.ts holds both to the same rows.
--
-- A field holds the cutoff's revision, the instant of a created_before or '-', then what
-- a session that it ended says of its end. Before the reason for the user stands the tenant,
-- for the count of clients, or the session that a subject's cutoff spared.

local CUTOFF = '^(%d+)-(%d+) (%S+) (%d+) (%S+) (%S+) (%S+) (.*)$'

-- The names of the head's fields that can cover the session.
local function cutoff_fields(s)
  local fields = {
    'cut:a', 'cut:t:' .. s.tenant, 'cut:c:' .. s.client, 'before:t:' .. s.tenant, 'before:c:' .. s.client,
  }
  if s.subject ~= '' then
    fields[6] = 'cut:s:' .. s.subject
  end
  s.fields = fields
  return fields
end

-- The session for which `load_cutoffs` last read all fields.
local cutoffs_read_for

-- Reads the cutoffs that can cover a session, for a script that adds none. Sessions of one client
-- differ only in the cutoff of their subject.
local function load_cutoffs(s)
  local shared = cutoffs_read_for and cutoffs_read_for.client == s.client and cutoffs_read_for.fields
  if shared then
    local own = s.subject ~= '' and 'cut:s:' .. s.subject or nil
    s.fields = { shared[1], shared[2], shared[3], shared[4], shared[5], own }
    if own then
      cutoffs[own] = redis.call('HGET', head_key, own)
    end
    return
  end
  local values = redis.call('HMGET', head_key, unpack(cutoff_fields(s)))
  for position = 1, #values do
    cutoffs[s.fields[position]] = values[position]
  end
  cutoffs_read_for = s
end

-- Returns the place at which the session was issued, whatever has spared it since. A version that
-- notes none may have spared it. Then the revision of its token family is the best that is known:
-- no family is older than its session.
local function first_issued(s)
  local gen, seq = string.match(s.issued_first or s.family or '', '^(%d+)-(%d+)')
  gen, seq = tonumber(gen), tonumber(seq)
  if gen and is_before(gen, seq, s.gen, s.seq) then
    return gen, seq
  end
  return s.gen, s.seq
end

-- True if the session was issued before a place, whatever has spared it since.
local function was_issued_before(s, gen, seq)
  local first_gen, first_seq = first_issued(s)
  return is_before(first_gen, first_seq, gen, seq)
end

-- Returns the end that a cutoff's field puts to the session, false where it does not
-- cover it. Strictly before: what was issued at the cutoff's own revision lives. Only a cutoff of
-- its subject can spare a session, by issuing it anew. That spares it from no other cutoff, and
-- one that a failover lost may be said again later.
local function find_end_under(s, field, value)
  local gen, seq, instant, at, reason, entity, _, user = string.match(value, CUTOFF)
  gen, seq = tonumber(gen), tonumber(seq)
  local covers
  if instant == '-' then
    covers = is_before(s.gen, s.seq, gen, seq) or field ~= s.fields[6] and was_issued_before(s, gen, seq)
  else
    covers = s.created < tonumber(instant)
  end
  return covers and {
    -- As the record answers once its end is written there.
    outcome = reason == 'replaced' and 'rotated' or 'revoked', reason = reason, at = tonumber(at), entity = entity, user = user,
    revision = text(gen) .. '-' .. text(seq), gen = gen, seq = seq,
  }
end

-- The end by the first cutoff that ended the session, nil where none covers it.
local function first_cutoff(s)
  local first
  for _, field in ipairs(s.fields) do
    local value = cutoffs[field]
    local e = value and find_end_under(s, field, value)
    if e and not (first and is_before(first.gen, first.seq, e.gen, e.seq)) then
      first = e
    end
  end
  return first
end

-- True if `added` = { gen, seq, instant } ends more than the cutoff that the same field
-- holds: an older one put over a newer one would bring sessions back to life.
local function is_stronger_cutoff(added, existing)
  if not existing then
    return true
  end
  local gen, seq, instant = string.match(existing, CUTOFF)
  if added.instant then
    return added.instant > tonumber(instant)
  end
  return is_before(tonumber(gen), tonumber(seq), added.gen, added.seq)
end
