-- The ConfigMaps of one namespace, for orm_django.py and orm_sqlalchemy.py.  In this view the name
-- alone identifies a row, as an ORM expects of a primary key.

CREATE VIEW shop_configmaps WITH (security_invoker) AS
	SELECT name, object FROM store.writable_resources
	WHERE (api_group, version, kind, namespace) = ('', 'v1', 'ConfigMap', 'shop')
	WITH CHECK OPTION;
