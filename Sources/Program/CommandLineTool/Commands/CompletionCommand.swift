import ArgumentParser

/// `weir completion SHELL`, which prints a shell completion script.
struct CompletionCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "completion",
        abstract: "Print what a shell needs to complete weir's commands, options and job ids.",
        discussion: """
            For the shell that runs, and for all to come:

              source <(weir completion bash)
              weir completion bash > /usr/local/share/bash-completion/completions/weir
              weir completion zsh > /usr/local/share/zsh/site-functions/_weir
              weir completion fish > /usr/local/share/fish/vendor_completions.d/weir.fish

            Ids are those of the cluster that WEIR_SERVER names.
            """
    )

    @Argument(help: "bash, zsh or fish.", completion: .list(["bash", "zsh", "fish"]))
    var shell: String

    func validate() throws {
        guard CompletionShell(rawValue: self.shell) != nil else {
            throw ValidationError("there is no completion for '\(self.shell)': name bash, zsh or fish")
        }
    }

    func perform(_ console: Console) -> CommandStatus {
        guard let shell = CompletionShell(rawValue: self.shell) else { return .refused }
        console.write(text: RootCommand.completionScript(for: shell))
        return .done
    }
}
