import CatalogCore
import Columns
import DataService
import ProgramRuntime
import QueryExecution
import Testing

@Suite struct ReplicatedCatalogTests {
    @Test(arguments: [0, 1])
    func `a change without a reply has an unknown outcome, whether or not it was committed`(commitCount: Int) throws {
        let catalog = ReplicatedCatalog(ReplayedProgramTests.DyingLog(try LocalDataLog(), with: commitCount))

        let error = #expect(throws: QueryError.self) {
            try catalog.update { state throws(QueryError) in try state.createSecret("s", value: "v", .fail) }
        }

        #expect(error?.sqlState == "08007")
        #expect(try catalog.latest().secretNames.count == commitCount)
    }
}
