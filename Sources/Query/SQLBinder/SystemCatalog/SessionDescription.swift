package import Columns

/// The properties of a session that the system catalogs and their functions report.
package struct SessionDescription: Sendable {
    package var user = "weir"
    package var database = "weir"
    package var isSuperuser = true
    package var processID: Int32 = 0

    /// The settings of a connection, by their displayed names, such as `DateStyle`.
    package var settings: [String: String] = [:]

    /// The clients of the server, or nil if the session has no server.
    package var clients: (any ServerClients)?

    package init() {}
}

/// The connections and HTTP requests that one node is serving.
package protocol ServerClients: Sendable {
    var activities: [ClientActivity] { get }

    /// Cancels the queries of a client, and optionally ends its connection.
    ///
    /// - Returns: False if there is no such client.
    func cancel(processID: Int32, terminates: Bool) -> Bool
}

/// A row of `pg_stat_activity`, whose times are in microseconds since 1970.
package struct ClientActivity: Sendable {
    package let processID: Int32
    package let user: String
    package var application: String?
    package var startedAt: Int64?
    package var queryStartedAt: Int64?
    package var stateChangedAt: Int64?
    package var transactionStartedAt: Int64?
    package var host: String?
    package var port: Int?
    /// The current or last statement, without its secrets.
    package var query: String?
    package var isActive = true
    package var hasFailedTransaction = false
    /// Whether a query waits for admission.
    package var isQueued = false

    var state: String {
        if self.isActive { return "active" }
        if self.transactionStartedAt == nil { return "idle" }
        return self.hasFailedTransaction ? "idle in transaction (aborted)" : "idle in transaction"
    }

    package init(processID: Int32, user: String) { (self.processID, self.user) = (processID, user) }
}

/// The arguments of a call of `set_config`.
package typealias SettingChange = (name: String, value: String, isLocal: Bool)

/// The objects of the stored catalog.
package struct StoredListing: Sendable {
    package var relations: [ListedRelation] = []
    package var schemas: [String] = []
    package var functions: [FunctionDefinition] = []

    package init() {}
}

/// A table or view as the system catalogs list it.
package struct ListedRelation: Sendable {
    /// The values of `pg_class.relkind`.
    package enum Kind: String, Sendable {
        case table = "r"
        case view = "v"
        case materialisedView = "m"
    }

    /// The OIDs of stored relations.
    ///
    /// System objects have lower ones, and the objects of a session have higher ones.
    package static let storedOIDs = 16_384..<1_000_000_000

    package var oid: Int
    package var schema: String
    package var name: String
    package var kind: Kind
    package var fields: [Field]

    /// The query of a view, which every user may see.
    package var definition: String?

    /// The declared column types of a system table.
    var systemTypes: [PostgresType] = []

    package init(oid: Int, schema: String, name: String, kind: Kind, fields: [Field], definition: String? = nil) {
        (self.oid, self.schema, self.name) = (oid, schema, name)
        (self.kind, self.fields, self.definition) = (kind, fields, definition)
    }
}
