import Testing

@testable import ControlAPI

/// Tests the lines that `weir data` exports and imports.
@Suite struct PlainEntryTests {
    @Test(arguments: [
        ("map:users", #"{"key":"ann","value":{"age":30,"tags":["a",null]}}"#),
        ("map:users", #"{"key":[1,"a"],"value":"x","milliseconds":5000}"#),
        ("queue:orders", #"{"value":123456789012345678901234567890}"#),
        ("queue:orders", #"{"value":null,"milliseconds":7}"#),
    ])
    func `an entry round-trips through a snapshot line`(space: String, line: String) throws {
        let snapshot = try PlainEntry.snapshotLine(of: Array(line.utf8), in: space)

        #expect(try PlainEntry.line(ofSnapshot: Array(snapshot.utf8)) == line)
    }

    @Test(arguments: [
        ("map:users", #"{"value":5}"#, #"an entry of map:users must look like {"key": "ann", "value": 5}"#),
        ("queue:orders", #"{"key":"a","value":5}"#, #"an entry of queue:orders must look like {"value": 5}"#),
        ("map:users", #"{"key":"a","valeu":5}"#, #"unknown field "valeu" in an entry"#),
        ("map:users", "[1]", #"an entry of map:users must look like {"key": "ann", "value": 5}"#),
        ("map:users", "{", "cannot read the line as JSON: byte 1 of the JSON text: expected a key in double quotes"),
    ])
    func `an invalid entry is refused with an explanation`(space: String, line: String, reason: String) {
        let error = #expect(throws: PlainEntryError.self) {
            try PlainEntry.snapshotLine(of: Array(line.utf8), in: space)
        }

        #expect(error?.description == reason)
    }

    @Test func `the first and the last line of a snapshot have no entry`() throws {
        let lines = try [#"{"spaces":["map:a"]}"#, #"{"end":0}"#].map {
            try PlainEntry.line(ofSnapshot: Array($0.utf8))
        }

        #expect(lines == [nil, nil])
    }
}
