/// The options that every command accepts: help, version and shell completion. They come last in the help.
struct CommonOptions: ParsableArguments {
    @Option(help: ArgumentHelp("Print a completion script for this shell.", valueName: "bash|zsh|fish"))
    var generateCompletionScript: Shell?

    @Flag(help: "Show the version.")
    var version = false

    @Flag(name: [.short, .long], help: "Show help information.")
    var help = false
}
