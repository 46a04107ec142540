-- Appends the event of a session that differs from the copies in caches. One without a record is
-- { id, tenant_id }. Further arguments are the names and values of additional fields.
local function append_changed(s, event_id, trigger, ...)
  return append({
    'id', event_id, 'kind', 'changed', 'on', 'session', 'session', s.id, 'trigger', trigger or '',
    'tenant', s.tenant_id or redis.call('HGET', s.key, 'tenant_id'),
    'reason', 'unspecified', 'entity', 'unspecified', ...
  })
end

-- Appends the event after which caches ask anew about each session of a subject.
local function append_changed_subject(c, ...)
  return append({
    'id', c.event, 'kind', 'changed', 'on', 'subject', 'subject', c.subject_id, 'except', '',
    'tenant', c.tenant_id, 'reason', 'unspecified', 'entity', 'unspecified', ...
  })
end
