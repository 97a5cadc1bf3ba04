import LanguageTools
import Testing

@Suite struct SQLFormatterTests {
    @Test(arguments: [
        ("", ""),
        ("  SELECT  1 ; select 2 ,3  \n\n\n", "SELECT 1;\nselect 2, 3\n"),
        ("SELECT a\n   FROM t\nWHERE f( a,b )=1\nAND c", "SELECT a\nFROM t\nWHERE f(a, b) = 1\n  AND c\n"),
        ("CREATE TABLE t (\na INT,  -- x  \n     b TEXT\n  );", "CREATE TABLE t (\n  a INT,  -- x\n  b TEXT\n);\n"),
        ("FROM (\nSELECT a,\nb\nFROM t\n)", "FROM (\n  SELECT a,\n    b\n  FROM t\n)\n"),
        ("SELECT 'a  b' /* c /* d */  e */\r\n  FROM t", "SELECT 'a  b' /* c /* d */  e */\r\nFROM t\r\n"),
        // These columns are named after their text.
        ("SELECT f( a,b ),a=1", "SELECT f( a,b ), a=1\n"),
    ])
    func `only whitespace changes, and only once`(text: String, expected: String) {
        #expect(SQLFormatter.format(Array(text.utf8)) == Array(expected.utf8))
        #expect(SQLFormatter.format(Array(expected.utf8)) == Array(expected.utf8))
    }

    @Test func `text with an unclosed string is not formatted`() {
        #expect(SQLFormatter.format(Array("SELECT 'a".utf8)) == nil)
    }
}
