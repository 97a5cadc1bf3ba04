import Engine
import FluentSyntax
import HTTPCalls
import HTTPCore
import Testing

@Suite struct HTTPValueTests {
    private static let range = SourceRange(start: 0, end: 0)

    @Test func `the arguments of a call become a request`() throws {
        let request = try Self.request(
            .httpPost,
            #"["http://a/p?x=1", {"n": [1]}, {"query": {"q": "a b&", "t": [1, true], "u": null}, "timeout": "2 s"}]"#
        )

        #expect(request.url.target == "/p?x=1&q=a%20b%26&t=1&t=true")
        #expect(request.body == Array(#"{"n":[1]}"#.utf8))
        #expect(request.headers.mediaType == "application/json")
        #expect(request.timeoutMilliseconds == 2_000)
    }

    @Test func `a map is sent as a form if the content type requests it`() throws {
        let request = try Self.request(
            .httpRequest,
            #"""
            [{"url": "http://a", "method": "put", "body": {"a": "b c"},
              "headers": {"Content-Type": "application/x-www-form-urlencoded"}}]
            """#
        )

        #expect(request.method == "PUT")
        #expect(request.body == Array("a=b%20c".utf8))
    }

    @Test(arguments: [
        "[1]", "[{}]", #"[{"url": "http://a", "timeot": 1}]"#, #"[{"url": "http://a", "timeout": 0}]"#,
        #"[{"url": "http://a", "method": "GET /"}]"#, #"[{"url": "http://a", "headers": {"a": "b\r\nc: d"}}]"#,
        #"[{"url": "http://a", "query": {"a": {}}}]"#, #"[{"url": "http://a", "redirects": 21}]"#,
    ])
    func `wrong arguments are refused`(arguments: String) {
        #expect(throws: EvaluationError.self) { try Self.request(.httpRequest, arguments) }
    }

    private static let bodies: [[String]] = [
        ["Application/JSON; charset=utf-8", "\u{FEFF}{\"a\": 1}", #"{"a":1}"#],
        ["application/problem+json", "[]", "[]"],
        ["application/json", "", "null"], ["text/plain", "[1]", #""[1]""#],
        ["text/plain; charset=ISO-8859-1", "é", #""Ã©""#],
        ["application/x-www-form-urlencoded", "a=b+c&d=%31&d", #"{"a":"b c","d":["1",""]}"#],
    ]

    @Test(arguments: Self.bodies)
    func `a body is decoded by its content type`(row: [String]) throws {
        #expect(try Self.result(200, ["content-type": row[0]], row[1]).hasSuffix("\"body\":\(row[2])}"))
    }

    @Test func `malformed JSON is an error after a success, and a string after a failure`() throws {
        let headers: KeyValuePairs = ["content-type": "application/json"]

        #expect(throws: EvaluationError.self) { try Self.result(200, headers, "<html>") }
        #expect(try Self.result(502, headers, "<html>").hasSuffix(#""body":"<html>"}"#))
    }

    @Test func `repeated headers are joined, except cookies`() throws {
        let text = try Self.result(204, ["Vary": "a", "Set-Cookie": "c, d", "vary": "b"], "")

        #expect(text == #"{"status":204,"headers":{"vary":"a, b","set-cookie":["c, d"]},"body":null}"#)
    }

    private static func request(_ builtin: Builtin, _ json: String) throws -> OutboundRequest {
        var arena = Arena(limitBytes: 1 << 20)
        let text = try arena.text(json, at: self.range)
        let list = try JSONReader.read(text.text, in: &arena)
        let request = try OutboundRequest(builtin, (0..<list.count).map { list.elements[$0] }, at: self.range)
        arena.reset()
        return request
    }

    private static func result(_ status: Int, _ headers: KeyValuePairs<String, String>, _ body: String) throws -> String
    {
        var response = OutboundResponse(
            to: OutboundRequest(method: "GET", url: try OutboundURL("http://a")),
            status: status,
            headers: headers.map { OutboundHeader(unchecked: $0.key, $0.value) }
        )
        response.body = Array(body.utf8)
        var arena = Arena(limitBytes: 1 << 20)
        var buffer = ByteBuffer()
        var json = ValueJSON()
        try json.append(try response.value(at: self.range, in: &arena), to: &buffer)
        arena.reset()
        return buffer.bytes.string
    }
}
