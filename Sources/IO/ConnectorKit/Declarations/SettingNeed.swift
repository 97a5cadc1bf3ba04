/// A required setting, which must be given either in the connector call or as a default when the program is run.
public struct SettingNeed: Sendable {
    /// The name of the option in the call, without the colon.
    public let option: String

    /// The names of the run-wide defaults that can provide the setting, such as `kafka.brokers`.
    public let defaults: [String]

    /// The phrase that follows the connector's name in the error message if the setting is missing.
    public let predicate: String

    /// Advice on how to provide the setting.
    public let help: String

    private let isNeeded: @Sendable (KnownSettings) -> Bool

    /// Creates a requirement.
    ///
    /// `isNeeded` returns whether it applies to a particular call.
    public init(
        _ option: String,
        defaults: [String],
        predicate: String,
        help: String,
        isNeeded: @escaping @Sendable (KnownSettings) -> Bool = { _ in true }
    ) {
        self.option = option
        self.defaults = defaults
        self.predicate = predicate
        self.help = help
        self.isNeeded = isNeeded
    }

    /// Returns whether the call requires this setting and neither the call nor the given defaults provide it.
    func isUnmet(by call: KnownSettings, defaults: Set<String>) -> Bool {
        call.options[self.option] == nil && self.isNeeded(call) && !self.defaults.contains(where: defaults.contains)
    }
}
