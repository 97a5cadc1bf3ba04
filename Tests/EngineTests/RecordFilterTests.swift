import Engine
import Testing

struct RecordFilterTests {
    private let trip = """
        {"city":"New York","km":12,"code":"007","user":{"id":3},"a.b":true,"tip":null,"pair":[4,-1],
         "fare":1.000000000000000001,"at":"2026-01-01T13:00:00.5Z","day":"12026-01-01","debt":-2.5e3}
        """

    private func accepts(_ conditions: [String], text: String = "") throws -> Bool {
        let filter = try RecordFilter(conditions: conditions, text: text)
        return TappedRecord.examine([TappedRecord(.json, Array(self.trip.utf8))], with: [filter])[0].1[0]
    }

    @Test(arguments: [
        "city='New York'", "km >= 12", "km>9.5", ":km!=2", "user.id=3", "a.b=true", "tip=null", "code<10",
        "pair=[4,-1]", "fare>1", "fare!=1", "km=1.20e1", "debt<-300", "debt>-Infinity", "debt=-2500", "day>2026-01-01",
        "at>'2026-01-01 13:00:00'", "at=2026-01-01T22:00:00.50+09:00", "at<2026-01-02",
    ])
    func `a record passes a condition that holds`(condition: String) throws {
        #expect(try self.accepts([condition]))
    }

    @Test(arguments: [
        "city=Oslo", "km<9", "code=7", "user.name=3", "tip>0", "missing=1", "fare=1", "tip='null'", "at>1",
    ])
    func `a record does not pass a condition that fails`(condition: String) throws {
        #expect(try !self.accepts([condition]))
    }

    @Test func `a record keeps its digits and the spaces in its strings`() {
        let record = TappedRecord(.json, Array(#"{ "a\" b\\": 12345678901234567.8900 }"#.utf8))

        #expect(TappedRecord.examine([record], with: [])[0].json == #"{"a\" b\\":12345678901234567.8900}"#)
    }

    @Test func `all conditions and the text are required`() throws {
        #expect(try self.accepts(["km=12", "user.id=3"], text: "York"))
        #expect(try !self.accepts(["km=12", "user.id=4"], text: "York"))
        #expect(try !self.accepts(["km=12", "user.id=3"], text: "Oslo"))
    }

    @Test(arguments: [
        "", "city", "=1", "km=", "km==1", "km=>1", "km>1 and km<5", "(> km 1)", "span>'9 days'", "at>2026-02-30",
        String(repeating: "a=", count: 600),
    ])
    func `a malformed condition is refused`(condition: String) {
        #expect(throws: RecordFilter.Invalid.self) { try RecordFilter(conditions: [condition], text: "") }
    }
}
