import Foundation
import Testing
import WireFormat

@testable import JobPlan

@Suite struct JSONValueTests {
    @Test func `members keep their order`() {
        let value = JSONValue.object([.init("b", .integer(1)), .init("a", .array([.null, .boolean(true)]))])

        #expect(value.text == #"{"b":1,"a":[null,true]}"#)
    }

    @Test func `empty collections stay on one line`() {
        let value = JSONValue.array([.array([]), .object([])])

        #expect(value.text == "[[],{}]")
        #expect(value.indentedText == "[\n  [],\n  {}\n]")
    }

    @Test func `everything that JSON forbids in strings is escaped`() {
        let value = JSONValue.string("a\"b\\c\nd\re\tf\u{1}g\u{7F}é")

        #expect(value.text == #""a\"b\\c\nd\re\tf\u0001g\u007fé""#)
    }

    @Test func `indented text has one element per line and no terminal control characters`() {
        let value = JSONValue.object([.init("a\"b", .array([.string("\\\n\u{1}é\u{9B}"), .null, .integer(-1)]))])

        #expect(
            value.indentedText == #"""
                {
                  "a\"b": [
                    "\\\n\u0001é\u009b",
                    null,
                    -1
                  ]
                }
                """#
        )
        #expect(value.text == #"{"a\"b":["\\\n\u0001é\#u{9B}",null,-1]}"#)
    }

    @Test func `NaN and infinity are written as null`() {
        #expect(JSONValue.array([.number(.nan), .number(.infinity), .number(0.25)]).text == "[null,null,0.25]")
    }

    @Test func `seconds are rounded to milliseconds`() {
        #expect(JSONValue.seconds(.microseconds(1_234_567)).text == "1.235")
    }

    @Test func `an independent parser reads the same values`() throws {
        let value = JSONValue.object([.init("k\u{2028}\"", .string("\u{0}\u{1F}😀")), .init("n", .integer(.min))])

        let read = try JSONSerialization.jsonObject(with: Data(value.text.utf8)) as? [String: Any]

        #expect(read?["k\u{2028}\""] as? String == "\u{0}\u{1F}😀")
        #expect(read?["n"] as? Int64 == .min)
    }
}
