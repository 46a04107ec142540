-- Scopes: puts cutoffs into the head, with their events.
--
-- A scope is { scope (subject, tenant, client, all); tenant, client, subject (digests),
-- tenant_id, client_id, subject_id (as the event names them); except (a session id), before
-- (an instant), both optional; event, reason, entity, user }.

-- The name of the head's field that keeps the cutoff.
local function cutoff_field(c)
  if c.scope == 'all' then
    return 'cut:a'
  end
  if c.scope == 'subject' then
    return 'cut:s:' .. c.subject
  end
  return (c.before and 'before' or 'cut') .. (c.scope == 'tenant' and ':t:' .. c.tenant or ':c:' .. c.client)
end

-- The number of sessions in the index of the scope's subject, less those that go on as others; 0
-- for any other scope.
local function count_indexed(c)
  return c.scope == 'subject' and redis.call('ZCOUNT', index_key(c.subject), '-inf', '(' .. text(RECOVERED_FROM)) or 0
end

-- Returns the session to spare, nil where it is not live or not of the subject.
local function load_spared(c)
  local s = load_sessions({ c.except })[1]
  return s and s.subject == c.subject and not judge(s) and s or nil
end

-- Makes an event on the scope: { kind, id } and the instant, if any.
local function scope_event(c, kind, id, instant)
  local event = { 'id', id, 'kind', kind, 'reason', c.reason, 'entity', c.entity }
  local function tell(name, value)
    event[#event + 1] = name
    event[#event + 1] = value
  end
  if c.scope == 'all' then
    tell('on', 'all')
  else
    tell('tenant', c.tenant_id)
    tell('on', c.scope == 'subject' and 'subject' or 'tenant')
  end
  if c.scope == 'subject' then
    tell('subject', c.subject_id)
    tell('except', c.except or '')
  elseif c.scope ~= 'all' then
    tell('client', c.client_id)
    tell('before', instant and text(instant) or '')
  end
  return event
end

-- Appends the event and returns its place. `original` is the cutoff's revision where that is
-- another one than the event's.
local function append_cutoff(c, instant, original)
  local event = scope_event(c, 'revoked', c.event, instant)
  if original then
    event[#event + 1] = 'cutoff'
    event[#event + 1] = original
  end
  local revision = append(event)
  audit({ id = c.event, tenant = c.tenant_id, subject = c.subject_id, reason = c.reason, entity = c.entity, rev = revision })
  return revision
end

-- Puts a cutoff { gen, seq, instant } over the existing one, if it ends more, and writes the
-- ends of its sessions.
local function put_cutoff(c, added, existing, spared)
  local indexed = count_indexed(c)
  local revision = text(added.gen) .. '-' .. text(added.seq)
  if is_stronger_cutoff(added, existing) then
    redis.call('HSET', head_key, cutoff_field(c), table.concat({
      revision, added.instant and text(added.instant) or '-', text(now), c.reason, c.entity,
      c.tenant or spared and spared.id or '-', c.user,
    }, ' '))
    -- `unindex` must not take the field for missing.
    cutoffs[cutoff_field(c)] = cutoffs[cutoff_field(c)] or nil
    if c.scope == 'client' and not existing then
      redis.call('HINCRBY', head_key, 'cutn:' .. c.tenant, 1)
    end
  end
  if spared and is_before(spared.gen, spared.seq, added.gen, added.seq) then
    local first_gen, first_seq = first_issued(spared)
    redis.call('HSET', spared.key, 'issued', revision, 'issued_first', text(first_gen) .. '-' .. text(first_seq))
  end
  -- Sessions that end with it stop counting: of a subject at once, unless there are too many for one step.
  if c.scope == 'subject' then
    settle_ended(redis.call('ZRANGE', index_key(c.subject), 0, SETTLE_MAX - 1))
  end
  -- The spared one may be among those that the step has looked at, so it counts here.
  if c.scope ~= 'subject' or indexed > SETTLE_MAX then
    begin_settling()
  end
end
