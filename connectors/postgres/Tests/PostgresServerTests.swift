import ConnectorKit
import Testing

@testable import PostgresConnector

/// These tests open no connection.
struct PostgresServerTests {
    private static func server(_ url: String) throws(PostgresError) -> PostgresServer {
        var context = ConnectorContext()
        context.isRestricted = true
        context.allowedAddresses = { _, _ in ["192.0.2.1"] }
        return try PostgresServer(
            ConnectorSettings(name: "postgres-table", arguments: [], options: ["url": .string(url)]),
            context
        )
    }

    @Test func `a node uses the checked address and none of its own credentials`() throws {
        let text = try Self.server("postgresql://weir@db/shop").connectionStrings(isForReplication: false).joined()

        for part in ["hostaddr='192.0.2.1'", "port='5432'", "password=''", "passfile='/dev/null/none'"] {
            #expect(text.contains(part))
        }
    }

    @Test(arguments: ["hostaddr=192.0.2.2", "service=other", "sslkey=engine:key", "passfile="])
    func `a node refuses parameters that select its own resources`(parameter: String) {
        #expect(throws: PostgresError.self) { try Self.server("postgresql://db/shop?\(parameter)") }
    }

    @Test(arguments: ["a@sesame", "sesame/a", "1/sesame", "sesame%zz"])
    func `a password that is not escaped is not shown`(password: String) {
        let error = #expect(throws: PostgresError.self) { try Self.server("postgresql://weir:\(password)@db/shop") }

        #expect(error?.description.contains("sesame") == false)
    }
}
