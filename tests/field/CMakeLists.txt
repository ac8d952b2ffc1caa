# The field test; docs/development/testing.md says how to run it.
function(add_field_test name program seeds)
  add_test(NAME ${name} COMMAND ${run_test} ${CMAKE_CURRENT_SOURCE_DIR}/run.sh --seeds ${seeds}
           --program $<TARGET_FILE:${program}> --clock-library $<TARGET_FILE:staged_clock> ${ARGN})
  set_tests_properties(${name} PROPERTIES LABELS field SKIP_RETURN_CODE 77 TIMEOUT 900)
  add_to_tier(extended ${name} NEEDS ${program} staged_clock)
endfunction()

add_field_test(field holdfast 1..4 --jobs 2)

# The target field_mutants builds a program for each mutants/CHECK.patch, and fails unless a seed fails that check.
set(seeds_for_values 1..9)
set(seeds_for_honesty 4..12)
set(seeds_for_progress 5..9 --patience 5)
set(seeds_for_no_false_alarm 1..9)
set(runs)
foreach(check values honesty progress no_false_alarm)
  add_mutant_program(field ${check})
  list(APPEND runs COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run.sh --must-fail ${check} --seeds ${seeds_for_${check}}
       --jobs 1 --program $<TARGET_FILE:field_mutant_${check}> --clock-library $<TARGET_FILE:staged_clock>)
endforeach()
add_custom_target(field_mutants ${runs} USES_TERMINAL)
