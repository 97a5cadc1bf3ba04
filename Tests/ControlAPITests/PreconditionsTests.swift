import HTTPTypes
import RaftKV
import Testing

@testable import ControlAPI

/// Tests `If-Match` and `If-None-Match` against RFC 9110 §13.
@Suite struct PreconditionsTests {
    private static func preconditions(match: String? = nil, noneMatch: String? = nil) throws -> Preconditions {
        var headers = HTTPFields()
        headers[.ifMatch] = match
        headers[.ifNoneMatch] = noneMatch
        return try Preconditions(headers)
    }

    @Test(arguments: [
        (#""7""#, Preconditions.Verdict.holds), (#""6", "7""#, .holds), (#", "7" ,"#, .holds), ("*", .holds),
        ("7", .holds), (#""6""#, .failed), (#"W/"7""#, .failed), (#""abc""#, .failed), (#""a, 7""#, .failed),
    ])
    func `the If-Match header uses strong comparison`(text: String, verdict: Preconditions.Verdict) throws {
        #expect(try Self.preconditions(match: text).verdict(for: 7) == verdict)
        #expect(try Self.preconditions(match: text).verdict(for: nil) == .failed)
    }

    @Test(arguments: [
        (#""7""#, Preconditions.Verdict.unchanged), (#"W/"7""#, .unchanged), (#""1","7""#, .unchanged),
        ("*", .unchanged), (#""6""#, .holds),
    ])
    func `the If-None-Match header uses weak comparison`(text: String, verdict: Preconditions.Verdict) throws {
        #expect(try Self.preconditions(noneMatch: text).verdict(for: 7) == verdict)
        #expect(try Self.preconditions(noneMatch: text).verdict(for: nil) == .holds)
    }

    @Test func `a precondition that needs no prior read becomes a condition of the log command`() throws {
        #expect(try Self.preconditions().condition == KeyValueCommand.Condition.none)
        #expect(try Self.preconditions(match: #""7""#).condition == .hasVersion(7))
        #expect(try Self.preconditions(match: "*").condition == .isPresent)
        #expect(try Self.preconditions(noneMatch: "*").condition == .isAbsent)
        #expect(try Self.preconditions(match: #""7", "8""#).condition == nil)
        #expect(try Self.preconditions(match: "*", noneMatch: #""7""#).condition == nil)
    }

    @Test(arguments: ["", "seven", #""7"#, #""7" "8""#, "W/7", "-1"])
    func `a malformed list of entity tags is refused`(text: String) {
        #expect(throws: Problem.self) { try Self.preconditions(match: text) }
    }
}
