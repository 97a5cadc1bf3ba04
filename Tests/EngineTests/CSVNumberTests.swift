import JobPlan
import Testing

@testable import Engine

/// Tests the number formats that spreadsheets use in different countries.
@Suite struct CSVNumberTests {
    @Test(arguments: [
        // German, French, Swiss and Spanish: other cells of the column identify the decimal separator.
        ("Preis;Menge\n12,50;1.234\n1.234,56;7\n", ["12.5", "1234"], ["1234.56", "7"]),
        ("Preis;Menge\n12,50;3.645.000\n-0,5;7\n", ["12.5", "3645000"], ["-0.5", "7"]),
        ("Preis;Menge\n1 234,56;7\n12,5;8\n", ["1234.56", "7"], ["12.5", "8"]),
        ("Preis;Menge\n1\u{A0}234,56;7\n1\u{202F}000,00;8\n", ["1234.56", "7"], ["1000.0", "8"]),
        ("Preis;Menge\n1'234.50;7\n12.25;1'000\n", ["1234.5", "7"], ["12.25", "1000"]),
        // American.
        ("Preis,Menge\n\"1,234.50\",\"1,234\"\n0.25,7\n", ["1234.5", "1234"], ["0.25", "7"]),
        // The format that programs write.
        ("Preis,Menge\n1.234,1000\n0.5,7\n", ["1.234", "1000"], ["0.5", "7"]),
    ])
    func `the number format is inferred from the column, or from the other columns`(
        text: String,
        first: [String],
        second: [String]
    ) throws {
        for types in [CSVTypes.inferred, .named(["Preis": .float, "Menge": .integer])] {
            let found = try Self.read(text, types)

            #expect(found == [first, second].map { .map(["Preis": $0[0], "Menge": $0[1]]) })
        }
    }

    @Test func `a point that could separate thousands is refused`() {
        #expect(throws: CSVError.self) { try Self.read("Preis;Menge\n1.234;1000\n5.678;7\n", .inferred) }
    }

    @Test func `an ambiguous number stays text if the table uses both decimal separators`() throws {
        let text = "price;ratio;weight\n12,50;1.5;1.234\n3,25;2.5;5.678\n"

        let found = try Self.read(text, .inferred)

        #expect(found.first == .map(["price": "12.5", "ratio": "1.5", "weight": "1.234"]))
        let error = #expect(throws: CSVError.self) { try Self.read(text, .named(["weight": .float])) }
        #expect(error.map { "\($0)".contains("set :decimal \".\" or :decimal \",\"") } == true)
    }

    @Test func `a quoted list of numbers does not affect the format of other columns`() throws {
        let found = try Self.read("tags,weight\n\"1,2\",1.234\n\"3,4\",5.678\n", .named(["weight": .float]))

        #expect(found.first == .map(["tags": "1,2", "weight": "1.234"]))
    }

    @Test(arguments: [(",", "1234", "1.5"), (".", "1.234", nil)])
    func `a program can specify the decimal separator`(decimal: String, weight: String, price: String?) throws {
        let text = "weight;price\n1.234;1,5\n"

        let found = try Self.read(text, .inferred, decimal: decimal)

        #expect(found == [.map(["weight": weight, "price": price ?? "1,5"])])
    }

    @Test func `integers beyond 64 bits keep their digits`() throws {
        let text = "id,n\n18446744073709551614,1\n18446744073709551615,2\n"

        for types in [CSVTypes.inferred, .named(["id": .integer])] {
            let found = try Self.read(text, types)

            #expect(found.map(\.id) == ["18446744073709551614", "18446744073709551615"])
        }
    }

    @Test(arguments: ["NULL", "\\N", "NA", "n/a", "NaN", "None", ""])
    func `a null marker is nil in a numeric column and text elsewhere`(word: String) throws {
        let text = "n,country\n7,\(word)\n\(word),DE\n"

        for types in [CSVTypes.inferred, .named(["n": .integer])] {
            let found = try Self.read(text, types)

            #expect(found == [.map(["n": "7", "country": word]), .map(["n": "", "country": "DE"])])
        }
    }

    @Test(arguments: [("7.0", "7"), ("-7.00", "-7"), ("7", "7")])
    func `an integer may have zeros after the decimal point`(text: String, value: String) throws {
        #expect(try Self.read("a,b\n\(text),x\n", .named(["a": .integer])) == [.map(["a": value, "b": "x"])])
        #expect(throws: CSVError.self) { try Self.read("a;b\n7.000;x\n", .named(["a": .integer])) }
    }

    @Test(arguments: [(".5", "0.5"), ("-.25", "-0.25"), ("5.", "5.0"), ("-1.", "-1.0")])
    func `a zero may be omitted before or after the decimal point`(text: String, value: String) throws {
        #expect(try Self.read("a,b\n\(text),x\n1.5,x\n", .inferred).first == .map(["a": value, "b": "x"]))
    }

    @Test(arguments: ["12.34.56", "1.2345", "1,234,56", "12..5", ",", "1.234 567", "0.123.456", "12,5€"])
    func `other text is not a number`(text: String) throws {
        let found = try Self.read("a;b\n\(text);1\n", .inferred, decimal: ",")

        #expect(found == [.map(["a": text, "b": "1"])])
    }

    private static func read(_ text: String, _ types: CSVTypes, decimal: String? = nil) throws(CSVError) -> [CSVFound] {
        var dialect = CSVDialect(hasHeader: true)
        dialect.types = types
        dialect.decimal = decimal?.utf8.first
        return try CSVProbe(dialect: dialect).readFile(text)
    }
}

extension CSVFound {
    fileprivate var id: String? {
        guard case .map(let fields) = self else { return nil }
        return fields["id"]
    }
}
