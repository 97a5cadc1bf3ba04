import Columns
import FluentSyntax
import Testing

@testable import QueryExecution

/// Tests the lexical searches in SQL text.
struct SQLSecretsTests {
    private static let cases: [(String, String)] = [
        ("WITH (topic = 'a', password = 'b''c')", "WITH (topic = 'a', password = '****')"),
        ("WITH ('sasl.password' = $x$ab$x$, api_key E'a\\'b')", "WITH ('sasl.password' = $x$**$x$, api_key E'****')"),
        ("WITH (properties = {'sasl.password': 'ab'})", "WITH (properties = {'sasl.password': '**'})"),
        ("WITH ('properties.sasl.jaas.config' = 'ab')", "WITH ('properties.sasl.jaas.config' = '**')"),
        ("WITH ('properties.ssl.keystore.key' = 'ab')", "WITH ('properties.ssl.keystore.key' = '**')"),
        ("WITH ('properties.sasl.mechanism' = 'PLAIN')", "WITH ('properties.sasl.mechanism' = 'PLAIN')"),
        (
            "WITH ('properties.azure_storage_account_key' = 'ab')",
            "WITH ('properties.azure_storage_account_key' = '**')"
        ),
        ("WITH (account_key = 'ab')", "WITH (account_key = 'ab')"),
        ("TO 'x' (token /* ' */ 'ab", "TO 'x' (token /* ' */ '**"),
        ("FROM f('x', secret => 'ab')", "FROM f('x', secret => '**')"),
        ("FROM 'https://me:pw@host/a@b'", "FROM 'https://*****@host/a@b'"),
        ("WITH (password = SECRET db, url = SECRET u)", "WITH (password = SECRET db, url = SECRET u)"),
        ("CREATE OR REPLACE SECRET s AS 'ab'; SELECT 'c'", "CREATE OR REPLACE SECRET s AS '**'; SELECT 'c'"),
        ("CRAETE SECRET s ab 'cd", "CRAETE SECRET s ** '**"),
        ("CREATE TABLE secret WITH (path = 'a')", "CREATE TABLE secret WITH (path = 'a')"),
        ("WITH (password = $password)", "WITH (password = $password)"),
        ("SELECT 1 FROM t WHERE (token = 'ab')", "SELECT 1 FROM t WHERE (token = 'ab')"),
        ("WITH (path = 'secret.csv', format = 'csv')", "WITH (path = 'secret.csv', format = 'csv')"),
    ]

    @Test(arguments: Self.cases)
    func `only the values of secret options and the credentials of URLs are masked`(text: String, expected: String) {
        let masked = String(decoding: SQLSecrets(in: Array(text.utf8)).masked, as: UTF8.self)

        #expect(masked == expected)
    }

    @Test func `an error message repeats no secret option or parameter`() {
        let source = SourceFile(name: "a.sql", text: "COPY t TO 'x' (token 'first')")
        let text = QueryText(source, parameters: ["db_password": "second", "day": "third"])

        let failure = text.failure(QueryError("test", "first second third"), at: 0)

        #expect(failure.text == "a.sql:1:1: error[test]: ******** ******** third\n  COPY t TO 'x' (token '*****')\n  ^")
    }

    @Test func `parameters are not found in strings or comments`() {
        let source = SourceFile(name: "a.sql", text: "SELECT $b, '$c', $$ $d $$, a$e, $a -- $f\n, $b")

        #expect(QueryText(source).parameterNames == ["a", "b"])
    }
}
