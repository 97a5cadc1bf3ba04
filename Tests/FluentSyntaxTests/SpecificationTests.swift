import FluentSyntax
import Testing

@Suite struct SpecificationTests {
    @Test(arguments: Fixtures.names)
    func `every block of the specification is read without diagnostics`(name: String) throws {
        let source = try Fixtures.read(name)

        let result = Reader.read(source)

        #expect(result.diagnostics == [], "\(DiagnosticRenderer(source: source).text(result.diagnostics))")
        #expect(!result.forms.isEmpty)
    }

    @Test(arguments: Fixtures.names)
    func `checking a block reports only the names that it leaves to the program`(name: String) throws {
        let source = try Fixtures.read(name)

        let checked = Frontend.check(source)

        let left = "account1 account2 payload db:ping db:queue-size args get-user create-user auth-middleware order"
            .split(separator: " ").map { "unknown name \($0)" }
        let other = checked.diagnostics.filter { !left.contains($0.message) }
        #expect(other == [], "\(DiagnosticRenderer(source: source).text(other))")
    }

    @Test(arguments: ["spec-01.fl", "spec-06.fl", "spec-08.fl"])
    func `the actors and jobs of the specification have no diagnostics`(name: String) throws {
        let source = try Fixtures.read(name)

        let checked = Frontend.check(source)

        #expect(checked.diagnostics == [], "\(DiagnosticRenderer(source: source).text(checked.diagnostics))")
        #expect(checked.program != nil)
    }
}
