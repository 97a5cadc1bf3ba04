import JobPlan
import Testing

@testable import Engine

/// Tests the detection of a CSV file's layout when the program does not specify it.
@Suite struct CSVLayoutTests {
    private static let rows = [CSVFound.map(["a": "1", "b": "x"]), .map(["a": "2", "b": "y,z"])]

    @Test(arguments: [
        "a;b\n1;x\n2;y,z\n", "a\tb\n1\tx\n2\ty,z\n", "a|b\r\n1|x\r\n2|y,z\r\n", "sep=;\r\na;b\r\n1;x\r\n2;y,z\r\n",
        "\u{FEFF}a,b\n1,x\n2,\"y,z\"", "a,b\r1,x\r2,\"y,z\"\r", "\n\na,b\n\n1,x\n2,\"y,z\"\n\u{1A}",
    ])
    func `the layout of a table is detected from its first lines`(text: String) throws {
        let found = try CSVProbe(dialect: CSVDialect(hasHeader: true)).readFile(text)

        #expect(found == Self.rows)
    }

    @Test func `a column of numbers decides between two possible separators`() throws {
        let found = try CSVProbe(dialect: CSVDialect(hasHeader: true)).readFile("a,b|c\n1,x|y\n")

        #expect(found == [.map(["a": "1", "b|c": "x|y"])])
    }

    @Test func `rows of varying length are still separated by commas`() throws {
        let found = try CSVProbe(dialect: CSVDialect()).readFile("a,b;c\nd;e;f\n")

        #expect(found == [.list(["a", "b;c"]), .list(["d;e;f"])])
    }

    @Test func `a backslash escapes quotes if the table cannot be read otherwise`() throws {
        let text = #"""
            id,title
            1,"The \"Best\" of, 2023"
            2,"C:\\dir\n"

            """#

        let found = try CSVProbe(dialect: CSVDialect(hasHeader: true)).readFile(text)

        #expect(
            found == [
                .map(["id": "1", "title": #"The "Best" of, 2023"#]), .map(["id": "2", "title": #"C:\dir\n"#]),
            ]
        )
        #expect(
            try CSVProbe(dialect: CSVDialect(hasHeader: true)).readFile("a,b\n\"C:\\\",\"\"\"\"\n")
                == [.map(["a": "C:\\", "b": "\""])]
        )
    }

    private static let titled = "Turnover, March\nPrinted today\n\nday,branch,cents\n1,North,12\n2,South,9\n"

    @Test func `a header below a title is found from the columns that are read`() throws {
        let probe = CSVProbe(fields: ["branch", "x", "cents"], dialect: CSVDialect(hasHeader: true))

        #expect(
            try probe.readFile(Self.titled) == [.projected(["North", nil, "12"]), .projected(["South", nil, "9"])]
        )
    }

    @Test(arguments: [
        "Turnover,,\n,,\nday,branch,cents\n", "```csv\nday,branch,cents\n", "When,Where,\nday,branch,cents\n",
    ])
    func `titles may have as many fields as the table`(title: String) throws {
        let probe = CSVProbe(fields: ["branch", "x", "cents"], dialect: CSVDialect(hasHeader: true))

        #expect(
            try probe.readFile(title + "1,North,12\n2,South,9\n").suffix(2) == [
                .projected(["North", nil, "12"]), .projected(["South", nil, "9"]),
            ]
        )
    }

    @Test func `lines that contain only separators are skipped`() throws {
        let found = try CSVProbe(dialect: CSVDialect(hasHeader: true)).readFile("a,b\n1,x\n,\n2,\n")

        #expect(found == [.map(["a": "1", "b": "x"]), .map(["a": "2", "b": ""])])
    }

    @Test(arguments: [
        ("a, b, c\n1, x, y z\n2, , w\n", ["x", ""]), ("a, b, c\n1, x,y\n2, w, v\n", [" x", " w"]),
        ("a, b, c\n1, \" x\", y\n2, w, v\n", [" x", "w"]),
    ])
    func `a blank that follows every separator is not part of the fields`(text: String, fields: [String]) throws {
        let found = try CSVProbe(fields: ["b", "x", "x"], dialect: CSVDialect(hasHeader: true)).readFile(text)

        #expect(found == fields.map { .projected([$0, nil, nil]) })
    }

    @Test func `lines above a table are skipped on request, and otherwise the error suggests :skip`() throws {
        var dialect = CSVDialect(hasHeader: true)
        dialect.skippedLines = 3
        let skipped = try CSVProbe(dialect: dialect).readFile(Self.titled)
        let unskipped = try CSVProbe(dialect: CSVDialect(hasHeader: true)).readFile(Self.titled)

        #expect(skipped.first == .map(["day": "1", "branch": "North", "cents": "12"]))
        guard case .rejected(let error, _, _)? = unskipped.last else {
            Issue.record("the title is read as the header")
            return
        }
        #expect("\(error)".contains("if the column names are on line 4, set :skip 3"))
    }

    @Test(arguments: [
        ("user,Cents\nann,5\n", "did you mean 'user'?"), ("user,USR\nann,5\n", "did you mean 'USR'?"),
        ("user:usr\nann:5\n", "set :separator \":\""),
    ])
    func `a missing column causes an error with a suggestion`(text: String, advice: String) {
        do throws(CSVError) {
            _ = try CSVProbe(fields: ["usr", "x", "x"], dialect: CSVDialect(hasHeader: true)).readFile(text)
            Issue.record("the column was found")
        } catch {
            #expect("\(error)".contains("no column 'usr'"))
            #expect("\(error)".contains(advice), "\(error)")
        }
    }

    @Test func `comments are skipped, and trailing fields may be missing`() throws {
        var dialect = CSVDialect(hasHeader: true)
        dialect.comment = UInt8(ascii: "#")
        dialect.allowsShortRows = true

        let found = try CSVProbe(dialect: dialect).readFile("# \"exported\na,b\n1\n#2,3\n4,5\n")

        #expect(found == [.map(["a": "1"]), .map(["a": "4", "b": "5"])])
    }

    @Test func `types are inferred from the first rows, and a cell of another type is reported`() throws {
        var dialect = CSVDialect(hasHeader: true)
        dialect.types = .inferred
        let start = "n,price,zip,ok\n" + String(repeating: "7, 1.50 ,01234,true\n,2,9,FALSE\n", count: 3_000)

        let found = try CSVProbe(dialect: dialect).readFile(start)

        #expect(found[0] == .map(["n": "7", "price": "1.5", "zip": "01234", "ok": "true"]))
        #expect(found[1] == .map(["n": "", "price": "2.0", "zip": "9", "ok": "false"]))
        let error = #expect(throws: CSVError.self) { try CSVProbe(dialect: dialect).readFile(start + "x,1,1,true\n") }
        #expect(error?.description.hasPrefix("'x' in the column 'n' is not a valid integer") == true)
    }

    @Test func `columns get the types that the program specifies`() throws {
        var dialect = CSVDialect(hasHeader: true)
        dialect.types = .named(["n": .integer, "price": .float])

        let found = try CSVProbe(dialect: dialect).readFile("n,price,zip\n007,2,07\n")

        #expect(found == [.map(["n": "7", "price": "2.0", "zip": "07"])])
        dialect.types = .named(["m": .integer])
        #expect(throws: CSVError.untypedColumn("m", names: ["n"])) {
            try CSVProbe(dialect: dialect).readFile("n\n1\n")
        }
    }
}
