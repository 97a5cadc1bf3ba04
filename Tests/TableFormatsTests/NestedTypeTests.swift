import Columns
import SQLBinder
import TableFormats
import Testing

@Suite struct NestedTypeTests {
    @Test(arguments: [
        (#"{"a": 1, "b": [true]}"#, #"{"c": {"d": "x"}, "a": 2.0}"#, "JSON {a: DOUBLE, b: [BOOLEAN], c: {d: TEXT}}"),
        (#"{"a": 1, "b": null, "c": []}"#, #"{"a": "1"}"#, "JSON {a: JSON, b: JSON, c: [JSON]}"),
        (#"["2024-01-31"]"#, #"["2024-01-31T12:00:00"]"#, "JSON [TIMESTAMP]"),
        (#"["2024-01-31T12:00:00Z"]"#, "null", "JSON [TIMESTAMPTZ]"),
        (#"["2024-01-31T12:00:00.123456789"]"#, "[]", "JSON [TEXT]"),
        ("[1]", "[18446744073709551616]", "JSON [DECIMAL(38,0)]"), ("[0.5]", "[9007199254740993]", "JSON [JSON]"),
        ("[1]", "{}", "JSON"), ("1", "[1]", "JSON"),
    ])
    func `a worker gets the nested type that was inferred from a JSON file`(
        first: String,
        second: String,
        expected: String
    ) throws {
        let scratch = try Scratch(["a.json": "{\"v\": \(first)}\n{\"v\": \(second)}\n"])
        let reference = scratch.reference("a.json")

        let table = try scratch.catalog.reopen(reference, from: scratch.catalog.open(reference).description)

        #expect(table.fields.map(\.typeDescription) == [expected])
    }
}
