import Expressions
import Foundation
import Testing

@Suite struct ReservedFunctionTests {
    @Test func `a function can have any name that was not reserved in the release`() throws {
        let tests = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        let file = tests.appending(path: "Released/5b432a24/reserved-functions.txt")
        let released = try String(contentsOf: file, encoding: .utf8).split(whereSeparator: \.isWhitespace).map(
            String.init
        )

        let rejected = Set(released + ScalarFunctions.names + AggregateFunctions.names).filter { name in
            (try? StreamScript("CREATE FUNCTION \"\(name)\"() RETURNS INT LANGUAGE fluent AS '(lambda () 1)'")) == nil
        }

        #expect(rejected.subtracting(released) == [])
    }
}
