import ArgumentParser

/// `weir completion SHELL`, which prints a shell completion script.
struct CompletionCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "completion",
        abstract: "Print a shell completion script for weir's commands, options and job ids.",
        discussion: """
            Load it into the current shell, or install it permanently:

              source <(weir completion bash)
              weir completion bash > /usr/local/share/bash-completion/completions/weir
              weir completion zsh > /usr/local/share/zsh/site-functions/_weir
              weir completion fish > /usr/local/share/fish/vendor_completions.d/weir.fish

            Job ids are fetched from the cluster that WEIR_SERVER specifies.
            """
    )

    @Argument(help: "bash, zsh or fish.", completion: .list(["bash", "zsh", "fish"]))
    var shell: String

    func validate() throws {
        guard CompletionShell(rawValue: self.shell) != nil else {
            throw ValidationError("completion is not available for '\(self.shell)'; use bash, zsh or fish")
        }
    }

    func perform(_ console: Console) -> CommandStatus {
        guard let shell = CompletionShell(rawValue: self.shell) else { return .refused }
        console.write(text: RootCommand.completionScript(for: shell))
        return .done
    }
}
