internal import Columns
internal import SQLSyntax

extension SystemObjects {
    /// The position of a column among the relations.
    private typealias Attribute = (relation: Int, field: Int)

    private static let languages = [(oid: 12, name: "internal"), (oid: 13_001, name: "fluent")]

    /// Returns the function that lists a table's rows, or nil if Weir has no objects of its kind.
    static func rows(of table: String) -> ((SystemObjects) -> SystemRows)? {
        switch table {
        case "pg_class": \.classRows
        case "pg_attribute": \.attributeRows
        case "columns": \.columnRows
        case "pg_type": { _ in Self.typeRows }
        case "pg_proc", "routines": \.functionRows
        case "pg_namespace", "schemata": \.schemaRows
        case "pg_roles", "pg_user": \.roleRows
        case "pg_database": { SystemRows([$0.session], ["datname": { .text($0.database) }]) }
        case "pg_stat_activity": \.activityRows
        case "pg_am", "pg_tablespace", "character_sets": { _ in SystemRows(count: 1) }
        case "pg_tables": { $0.relationRows { $0.kind == .table } }
        case "pg_views": { $0.relationRows { $0.kind == .view } }
        case "pg_matviews": { $0.relationRows { $0.kind == .materialisedView } }
        case "pg_stat_user_tables": { $0.relationRows { $0.kind != .view && $0.systemTypes.isEmpty } }
        case "tables": { $0.relationRows { _ in true } }
        case "views": { $0.relationRows { $0.kind != .table } }
        case "pg_language":
            { _ in SystemRows(Self.languages, ["oid": { .integer($0.oid) }, "lanname": { .text($0.name) }]) }
        case "pg_get_keywords": { _ in Self.keywordRows }
        default: nil
        }
    }

    private var classRows: SystemRows {
        SystemRows(
            self.relations,
            [
                "oid": { .integer($0.oid) }, "relname": { .text($0.name) }, "relkind": { .text($0.kind.rawValue) },
                "relnamespace": { .integer(self.schemas[$0.schema]) },
                "relnatts": { $0.fields.isEmpty ? .null : .integer($0.fields.count) },
            ]
        )
    }

    private func relationRows(where isListed: (ListedRelation) -> Bool) -> SystemRows {
        SystemRows(
            self.relations.filter(isListed),
            [
                "relid": { .integer($0.oid) }, "table_catalog": { _ in .text(self.session.database) },
                "schemaname table_schema": { .text($0.schema) },
                "tablename viewname matviewname relname table_name": { .text($0.name) },
                "definition view_definition": { $0.terminatedDefinition },
                "table_type": { .text($0.kind == .table ? "BASE TABLE" : "VIEW") },
            ]
        )
    }

    private var attributes: [Attribute] {
        self.relations.indices.flatMap { index in self.relations[index].fields.indices.map { (index, $0) } }
    }

    private func field(_ attribute: Attribute) -> Field { self.relations[attribute.relation].fields[attribute.field] }

    private func type(_ attribute: Attribute) -> PostgresType {
        let types = self.relations[attribute.relation].systemTypes
        return types.isEmpty ? PostgresType(self.field(attribute)) : types[attribute.field]
    }

    private var attributeRows: SystemRows {
        SystemRows(
            self.attributes,
            [
                "attrelid": { .integer(self.relations[$0.relation].oid) }, "attname": { .text(self.field($0).name) },
                "attnum": { .int64(Int64($0.field + 1)) }, "attnotnull": { .boolean(!self.field($0).isNullable) },
                "atttypid": { .integer(self.type($0).oid) }, "attlen": { .integer(self.type($0).length) },
                "atttypmod": { .integer(PostgresType.modifier(of: self.field($0).type)) },
                "attndims": { .int64(self.type($0).element == nil ? 0 : 1) },
                "attbyval": { .boolean(self.type($0).isPassedByValue) },
                "attstorage": { .text(self.type($0).storageCode) },
            ]
        )
    }

    private var columnRows: SystemRows {
        SystemRows(
            self.attributes,
            [
                "table_catalog udt_catalog": { _ in .text(self.session.database) },
                "table_schema": { .text(self.relations[$0.relation].schema) },
                "table_name": { .text(self.relations[$0.relation].name) },
                "column_name": { .text(self.field($0).name) }, "ordinal_position": { .int64(Int64($0.field + 1)) },
                "dtd_identifier": { .text(String($0.field + 1)) }, "udt_name": { .text(self.type($0).name) },
                "is_nullable": { .text(self.field($0).isNullable ? "YES" : "NO") },
                "data_type": { .text(self.type($0).element == nil ? self.type($0).displayName : "ARRAY") },
                "numeric_precision": { .integer(self.field($0).type.digits?.precision) },
                "numeric_precision_radix": { .integer(self.field($0).type.digits?.radix) },
                "numeric_scale": { .integer(self.field($0).type.digits?.scale) },
                "datetime_precision": { .integer(self.field($0).type.secondPlaces) },
            ]
        )
    }

    private static let typeRows: SystemRows = {
        func function(_ suffix: String) -> @Sendable (PostgresType) -> Scalar {
            { .integer(SystemObjects.typeFunctionOIDs[$0.functionPrefix + suffix]) }
        }
        return SystemRows(
            PostgresType.all,
            [
                "oid": { .integer($0.oid) }, "typname": { .text($0.name) }, "typlen": { .integer($0.length) },
                "typbyval": { .boolean($0.isPassedByValue) }, "typtype": { .text($0.sqlType == nil ? "p" : "b") },
                "typcategory": { .text($0.category) }, "typstorage": { .text($0.storageCode) },
                "typelem": { .integer($0.elementOID) }, "typarray": { .integer($0.arrayOID) },
                "typinput": function("in"), "typoutput": function("out"), "typreceive": function("recv"),
                "typsend": function("send"),
            ]
        )
    }()

    private static let keywordRows = SystemRows(
        SQLParser.keywords,
        [
            "word": { .text($0.word) }, "catcode": { .text($0.isReserved ? "R" : "U") },
            "catdesc": { .text($0.isReserved ? "reserved" : "unreserved") }, "baredesc": { _ in .text("requires AS") },
        ]
    )

    private var functionRows: SystemRows {
        SystemRows(
            self.functions,
            [
                "oid": { .integer($0.oid) }, "proname routine_name specific_name": { .text($0.definition.name) },
                "routine_catalog specific_catalog": { _ in .text(self.session.database) },
                "routine_schema specific_schema": { .text($0.isBuiltIn ? "pg_catalog" : "public") },
                "pronamespace": { .integer(self.schemas[$0.isBuiltIn ? "pg_catalog" : "public"]) },
                "prolang": { .integer(Self.languages[$0.isBuiltIn ? 0 : 1].oid) },
                "prorettype": { .integer(PostgresType($0.definition.type).oid) },
                "data_type": { .text(PostgresType($0.definition.type).displayName) },
                "pronargs": { .integer($0.definition.parameters.count) },
                "proargtypes": { .list($0.definition.parameters.map { .integer(PostgresType($0.type).oid) }, .bigint) },
                "proargnames": { .list($0.definition.parameters.map { .text($0.name) }, .text) },
                "prosrc routine_definition": { .text($0.definition.body) },
            ]
        )
    }

    private var schemaRows: SystemRows {
        SystemRows(
            self.schemas.keys.sorted(),
            [
                "oid": { .integer(self.schemas[$0]) }, "nspname schema_name": { .text($0) },
                "catalog_name": { _ in .text(self.session.database) },
            ]
        )
    }

    private var roleRows: SystemRows {
        SystemRows(
            self.roles,
            [
                "oid usesysid": { .integer($0.oid) }, "rolname usename": { .text($0.name) },
                "rolsuper usesuper": { .boolean($0.name != self.session.user || self.session.isSuperuser) },
                "rolcanlogin": { .boolean($0.name == self.session.user) },
            ]
        )
    }

    private var activityRows: SystemRows {
        let session = self.session
        var own = ClientActivity(processID: session.processID, user: session.user)
        own.application = session.settings["application_name"]
        // A reader cannot learn from the queries of others what they look for.
        let visible = (session.clients?.activities ?? [own]).filter { session.isSuperuser || $0.user == session.user }
        return SystemRows(
            visible,
            [
                "datname": { _ in .text(session.database) }, "pid": { .integer($0.processID) },
                "usename": { .text($0.user) }, "application_name": { .optionalText($0.application) },
                "usesysid": { $0.user == session.user ? .integer(self.roles.last?.oid) : .null },
                "backend_start": { .integer($0.startedAt) }, "query_start": { .integer($0.queryStartedAt) },
                "state": { .text($0.state) }, "state_change": { .integer($0.stateChangedAt) },
                "xact_start": { .integer($0.transactionStartedAt) },
                "client_addr": { .optionalText($0.host) }, "client_port": { .integer($0.port) },
                "query": { .optionalText($0.query) },
                "wait_event_type": { $0.isQueued ? .text("Lock") : .null },
                "wait_event": { $0.isQueued ? .text("admission") : .null },
                "backend_type": { .text($0.processID < 0 ? "HTTP request" : "client backend") },
            ]
        )
    }
}

extension ListedRelation {
    /// The query of a view with a final semicolon, which some clients remove without checking for it.
    var terminatedDefinition: Scalar { .optionalText(self.definition.map { $0 + ";" }) }
}

extension SQLType {
    fileprivate var digits: (precision: Int, radix: Int, scale: Int?)? {
        switch self {
        case .integer: (32, 2, 0)
        case .bigint: (64, 2, 0)
        case .double: (53, 2, nil)
        case .decimal(let precision, let scale): (precision, 10, scale)
        default: nil
        }
    }

    fileprivate var secondPlaces: Int? {
        self == .date ? 0 : [.time, .timestamp, .timestamptz, .interval].contains(self) ? 6 : nil
    }
}
