package import Columns

/// The rules by which the binder resolves the expressions on which Weir and PostgreSQL disagree.
package enum Dialect: String, Sendable {
    case weir
    case postgres

    /// The name of the setting.
    package static let setting = "dialect"

    package init(named name: String) throws(QueryError) {
        switch name.lowercased() {
        case "weir", "default": self = .weir
        case "postgres", "postgresql": self = .postgres
        case "duckdb":
            let help = "use 'weir', which accepts most of DuckDB's syntax, and write a::DOUBLE / b and DESC NULLS LAST"
            throw QueryError("option-value", "the DuckDB dialect is not supported", help: help)
        default: throw QueryError("option-value", "'\(name)' is not a valid dialect", help: "use 'postgres' or 'weir'")
        }
    }
}

extension Catalog.Entry {
    /// The dialect in which the entry was created.
    package var dialect: Dialect {
        switch self {
        case .table(let definition, _): definition.dialect
        case .view(let definition): definition.dialect
        }
    }
}
