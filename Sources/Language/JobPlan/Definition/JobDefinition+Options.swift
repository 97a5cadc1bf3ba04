package import FluentSyntax

extension JobDefinition {
    /// Validates the evaluated options of a form.
    ///
    /// - Parameters:
    ///   - form: The form, which provides the written options and their source ranges.
    ///   - values: The value of each option, keyed by name without the colon.
    ///   - range: The source range of the whole form.
    /// - Throws: An error that contains all problems found.
    package init(
        form: JobForm,
        values: [String: Constant],
        range: SourceRange
    ) throws(JobDefinitionError) {
        var reader = JobOptionReader(form: form, values: values, range: range)
        let definition = reader.definition()
        self = try reader.accepted(definition)
        self.optionValues = values
    }
}

extension JobOptionReader {
    /// Returns the definition if it is valid, and otherwise throws an error that contains all problems found.
    func accepted<Definition>(_ definition: Definition?) throws(JobDefinitionError) -> Definition {
        guard let definition, self.problems.isEmpty else {
            precondition(!self.problems.isEmpty, "a rejected definition must have at least one problem")
            throw JobDefinitionError(problems: self.problems)
        }
        return definition
    }
}

extension ConnectorCall {
    func option(_ name: String) -> Constant? {
        self.options.last { $0.name == name }?.value
    }
}
