-- Describes the tables $1.$2 and the publication $3 in one snapshot, as the JSON of `Catalog`. It calls no function that locks a table,
-- so a running migration does not stall the capture.
WITH publication AS (SELECT p.*, p.xmin::text AS version FROM pg_publication AS p WHERE p.pubname = $3)
SELECT json_build_object(
  'recent_xid', pg_snapshot_xmax(pg_current_snapshot())::text::bigint,
  'publication', (
    SELECT json_build_object(
      'oid', p.oid::bigint,
      'xmin', p.version,
      'publishes_all', p.pubinsert AND p.pubupdate AND p.pubdelete AND p.pubtruncate AND NOT p.pubviaroot
        AND coalesce(to_jsonb(p) ->> 'pubgencols', 's') = 's',
      'is_owner', pg_has_role(p.pubowner, 'USAGE'),
      'tables', (SELECT coalesce(json_object_agg(r.prrelid, r.prrelid::regclass::text), '{}') FROM pg_publication_rel AS r WHERE r.prpubid = p.oid))
    FROM publication AS p),
  'tables', (
    SELECT coalesce(json_agg(CASE WHEN c.oid IS NOT NULL THEN json_build_object(
      'oid', c.oid::bigint,
      'is_owner', pg_has_role(c.relowner, 'USAGE'),
      'is_readable', has_table_privilege(c.oid, 'SELECT') AND has_schema_privilege(n.oid, 'USAGE'),
      'has_policies', row_security_active(c.oid),
      'membership', (
        SELECT json_build_object(
          'oid', r.oid::bigint,
          'xmin', r.xmin::text,
          -- PostgreSQL 14 lacks these two columns.
          'is_filtered', coalesce(to_jsonb(r) ->> 'prqual', to_jsonb(r) ->> 'prattrs') IS NOT NULL)
        FROM pg_publication_rel AS r JOIN publication AS p ON p.oid = r.prpubid WHERE r.prrelid = c.oid),
      'key', coalesce((SELECT k.conkey FROM pg_constraint AS k WHERE k.conrelid = c.oid AND k.contype = 'p'), '{}'),
      'attributes', (
        SELECT coalesce(json_agg(json_build_object(
          'number', a.attnum,
          'name', a.attname,
          'type_name', format_type(a.atttypid, a.atttypmod),
          'is_virtual', a.attgenerated = 'v',
          'expression', (SELECT d.oid::bigint FROM pg_attrdef AS d WHERE a.attgenerated <> '' AND d.adrelid = c.oid AND d.adnum = a.attnum)
        ) ORDER BY a.attnum), '[]')
        FROM pg_attribute AS a WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped),
      'labels', (
        SELECT coalesce(json_agg(json_build_object(
          'oid', e.oid::bigint,
          'xmin', e.xmin::text,
          'about', format('the label %L of the type %s', e.enumlabel, e.enumtypid::regtype))), '[]')
        FROM pg_enum AS e WHERE e.enumtypid IN (
          SELECT unnest(ARRAY[t.oid, t.typelem, t.typbasetype])
          FROM pg_attribute AS a JOIN pg_type AS t ON t.oid = a.atttypid WHERE a.attrelid = c.oid AND a.attnum > 0)),
      'members', (
        WITH RECURSIVE tree (oid, version) AS (
          SELECT c.oid, NULL::text
          UNION ALL
          SELECT i.inhrelid, i.xmin::text FROM pg_inherits AS i JOIN tree ON tree.oid = i.inhparent)
        SELECT json_agg(json_build_object(
          'oid', m.oid::bigint,
          'name', m.oid::regclass::text,
          'xmin', tree.version,
          'has_rows', m.relkind <> 'p',
          'is_streamed', m.relkind = 'r' AND m.relpersistence = 'p' AND (m.relispartition OR m.oid = c.oid),
          'has_full_identity', m.relreplident = 'f') ORDER BY m.oid)
        FROM tree JOIN pg_class AS m ON m.oid = tree.oid)
    ) END ORDER BY wanted.place), '[]')
    FROM unnest($1::text[], $2::text[]) WITH ORDINALITY AS wanted (schema, name, place)
    LEFT JOIN pg_namespace AS n ON n.nspname = wanted.schema::name
    LEFT JOIN pg_class AS c ON c.relnamespace = n.oid AND c.relname = wanted.name::name AND c.relkind IN ('r', 'p'))
)::text
