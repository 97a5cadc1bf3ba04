/// The forms that are not builtins, for editors and for the help.
package enum FormVocabulary {
    /// The syntax of each special form and defining form, by name.
    package static var usages: [String: String] {
        let names = SpecialForm.allCases.map(\.rawValue) + DefiningForm.allCases.map(\.rawValue)
        var usages = [Lowering.assertName: Lowering.assertUsage]
        for name in names { usages[name] = SpecialForm.usage(of: name) }
        return usages
    }
}
