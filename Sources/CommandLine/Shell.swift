/// The shells for which Patina can generate completion scripts.
enum Shell: String, ExpressibleByArgument {
    case bash
    case zsh
    case fish

    init?(argument: String) { self.init(rawValue: argument) }
    static var expectation: String? { "bash, zsh or fish" }

    /// A script that makes the shell ask the program for completions.
    ///
    /// - Parameter program: its name, of letters and digits.
    func script(for program: String) -> String {
        switch self {
        case .bash: Self.bash(program)
        case .zsh: Self.zsh(program)
        case .fish: Self.fish(program)
        }
    }

    private static func bash(_ program: String) -> String {
        #"""
        # Completions for bash: source this, or save it as /etc/bash_completion.d/\#(program)
        _\#(program)() {
            # Bash cuts words at = and : too. What stands together in the line is one word.
            local line=${COMP_LINE:0:COMP_POINT} words=() index gap piece found
            for ((index = 0; index <= COMP_CWORD; index++)); do
                gap=${line%%[![:space:]]*}
                line=${line:${#gap}}
                piece=${COMP_WORDS[index]}
                if ((index == COMP_CWORD)); then piece=$line; fi
                if [[ -z $gap ]] && ((index > 0)); then words[-1]+=$piece; else words+=("$piece"); fi
                line=${line:${#piece}}
            done
            COMPREPLY=()
            while IFS= read -r found; do
                if [[ $found == \#(Completion.files) ]]; then
                    compopt -o filenames
                    piece=${piece#=}
                    mapfile -t COMPREPLY < <(compgen -f -- "$piece")
                elif [[ -n $found ]]; then
                    COMPREPLY+=("${found%%$'\t'*}")
                fi
            done < <("${words[0]/#\~/$HOME}" \#(Completion.request) "${words[@]:1}" 2>/dev/null)
        }
        complete -F _\#(program) \#(program)
        """#
    }

    private static func zsh(_ program: String) -> String {
        #"""
        #compdef \#(program)
        # Completions for zsh: source this, or save it as _\#(program) in a folder of $fpath
        _\#(program)() {
            local -a found
            local line
            for line in "${(@f)$("${(Q)words[1]/#\~/$HOME}" \#(Completion.request) "${(@Q)words[2,CURRENT]}" 2>/dev/null)}"; do
                if [[ $line == \#(Completion.files) ]]; then
                    if [[ $PREFIX == --*=* ]]; then compset -P '*='; fi
                    _files
                elif [[ -n $line ]]; then
                    found+=("${line%%$'\t'*}:${line#*$'\t'}")
                fi
            done
            if (($#found)); then _describe \#(program) found; fi
        }
        if [[ $funcstack[1] == _\#(program) ]]; then _\#(program) "$@"; else compdef _\#(program) \#(program); fi
        """#
    }

    private static func fish(_ program: String) -> String {
        #"""
        # Completions for fish: source this, or save it as ~/.config/fish/completions/\#(program).fish
        function __\#(program)_complete
            set -l words (commandline -opc)
            set -l word (commandline -ct)
            for line in ($words[1] \#(Completion.request) $words[2..-1] "$word" 2>/dev/null)
                if test "$line" = \#(Completion.files)
                    set -l option (string match -r -- '^--[^=]*=' "$word")
                    for path in (__fish_complete_path (string replace -- "$option" '' "$word"))
                        echo "$option$path"
                    end
                else
                    echo "$line"
                end
            end
        end
        complete -c \#(program) -f -a '(__\#(program)_complete)'
        """#
    }
}
