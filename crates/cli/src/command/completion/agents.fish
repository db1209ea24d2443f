
# Prints the agents or actions that can follow the words after `antiphon req`.
function __fish_antiphon_agents
    set -l operands
    set -l is_value false
    for word in (commandline -opc)[3..-1]
        if test $is_value = true
            set is_value false
        else if contains -- $word @OPTIONS@
            set is_value true
        else if not string match -q -- '-*' $word
            set -a operands $word
        end
    end
    switch (count $operands),"$operands[1]"
        case 0,
            string split ' ' '@AGENTS@'
@ACTIONS@
    end
end
complete -c antiphon -n "__fish_antiphon_using_subcommand req" -f -a "(__fish_antiphon_agents)"
