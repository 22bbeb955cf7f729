/*
 * An operator with JDBC: each Site gets a ConfigMap with its page.
 *
 *     java -cp postgresql.jar Sites.java jdbc:postgresql://{a,b,c}/postgres'?connectTimeout=3'
 *
 * Start several copies: one leads, and another one goes on if it dies.  All that a copy
 * writes is written only as long as it leads.  The store deletes the ConfigMap after its Site.
 *
 * Java has no JSON of its own, so the server takes objects apart and puts them together.
 */

import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;

class Sites {
    static final String LEAD = "SELECT leads, fence FROM store.lead('sites', ?, '3 s')";

    /* What changes, and of a Site whether it is being deleted, is held by us, and is done. */
    static final String WATCH = """
        SELECT type, resource_version, name, object,
            object #> '{metadata,deletionTimestamp}' IS NOT NULL AS going,
            object @> '{"metadata": {"finalizers": ["example.com/site"]}}' AS held,
            object #> '{status,observedGeneration}' = object #> '{metadata,generation}' AS done
        FROM store.watch(?, 'Site', api_version => 'example.com/v1', timeout => '1 s')""";

    /* Both write only if this copy still leads and the Site is as it was read. */
    static final String TXN = """
        SELECT succeeded
        FROM (SELECT ?::jsonb AS fence, ?::jsonb AS site) AS given,
            LATERAL (SELECT site -> 'metadata' AS metadata) AS m,
            LATERAL (SELECT jsonb_build_object('apiVersion', site -> 'apiVersion',
                'kind', site -> 'kind', 'name', metadata -> 'name') AS kind_and_name) AS k,
            LATERAL (SELECT kind_and_name || jsonb_build_object('namespace',
                metadata -> 'namespace') AS key) AS n,
            store.txn(fence || jsonb_build_object('key', key, 'resourceVersion',
                metadata -> 'resourceVersion'), """;

    static final String RELEASE = TXN + """
        jsonb_build_array(jsonb_build_object('patch', jsonb_build_object('key', key,
            'patch', jsonb_build_object('metadata', jsonb_build_object('finalizers',
                (metadata -> 'finalizers') - 'example.com/site'))))))""";

    static final String WRITE = TXN + """
        jsonb_build_array(
            jsonb_build_object('put', jsonb_build_object('apiVersion', 'v1', 'kind', 'ConfigMap',
                'metadata', jsonb_build_object('name', metadata -> 'name',
                    'namespace', metadata -> 'namespace',
                    'ownerReferences', jsonb_build_array(kind_and_name || jsonb_build_object(
                        'uid', metadata -> 'uid', 'controller', true,
                        'blockOwnerDeletion', true))),
                'data', jsonb_build_object('index.html',
                    format('<h1>%s</h1>', site #>> '{spec,title}')))),
            jsonb_build_object('patch', jsonb_build_object('key', key,
                'patch', jsonb_build_object('metadata', jsonb_build_object('finalizers',
                    coalesce((metadata -> 'finalizers') - 'example.com/site', '[]')
                    || '["example.com/site"]')))),
            jsonb_build_object('patch', jsonb_build_object('key', key, 'subresource', 'status',
                'patch', jsonb_build_object('status', jsonb_build_object('phase', 'Ready',
                    'observedGeneration', metadata -> 'generation'))))))""";

    static volatile boolean stopping = false;
    final Connection db;
    final String me = "java-" + ProcessHandle.current().pid();

    Sites(Connection db) {
        this.db = db;
    }

    ResultSet query(String statement, Object... parameters) throws SQLException {
        PreparedStatement prepared = db.prepareStatement(statement);
        prepared.closeOnCompletion();
        for (int i = 0; i < parameters.length; i++)
            prepared.setObject(i + 1, parameters[i]);
        return prepared.executeQuery();
    }

    /* Bring a Site to what it should be; false if it has to be read again. */
    boolean reconcile(String fence, ResultSet site) throws SQLException {
        String object = site.getString("object");
        String todo;

        if (site.getBoolean("going") ? !site.getBoolean("held") : site.getBoolean("done"))
            return true;
        // what there is outside of the store would be removed before RELEASE
        todo = site.getBoolean("going") ? RELEASE : WRITE;
        System.out.println((todo == RELEASE ? "released " : "ready ") + site.getString("name"));
        try (ResultSet result = query(todo, fence, object)) {
            return result.next() && result.getBoolean(1);
        }
    }

    /* Go on from one answer to the next: first all Sites, then what changes. */
    void lead() throws SQLException {
        for (long since = 0; !stopping;) {
            String fence;

            try (ResultSet answer = query(LEAD, me)) {
                if (!answer.next() || !answer.getBoolean("leads"))
                    continue;
                fence = answer.getString("fence");
            }
            try (ResultSet events = query(WATCH, since)) {
                while (events.next()) {
                    if (events.getString("type").equals("BOOKMARK"))
                        since = events.getLong("resource_version");
                    else if (!events.getString("type").equals("DELETED")
                            && !reconcile(fence, events)) {
                        since = 0;
                        break;
                    }
                }
            }
        }
        query("SELECT store.resign('sites', ?)", me).close();
    }

    public static void main(String[] args) throws InterruptedException {
        Thread main = Thread.currentThread();

        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            stopping = true;
            try {
                main.join();
            } catch (InterruptedException e) {
                // then the Lease runs out
            }
        }));
        // The driver alone would return to the first host that answers, even if it has no quorum.
        for (int turn = 0; !stopping; turn++) {
            try (Connection db = DriverManager.getConnection(args[turn % args.length])) {
                new Sites(db).lead();
            } catch (SQLException e) {
                // whatever it is: ask another node, and begin with the list
                System.err.println(e.getMessage());
                Thread.sleep(500);
            }
        }
    }
}
