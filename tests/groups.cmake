# Compiles the test files in groups, one executable each, so that the headers and templates they share are compiled once.
#
# tests/MODULE/.../NAME_test.cc is still the program and the build target MODULE_NAME_test: a link to its group's
# executable, which runs the cases of the file that it is called for (support/test_main.cc).

# The files of a group have the same tier and module, and either all or none of them are fault tests (see below).
# In sorted order, a new group also starts at each of these paths. Aim at 4,000 lines.
# Two files of a group cannot have a test suite of the same name.
set(default_group_starts
    appliance/gateway/ appliance/intake/sources/ appliance/service/ appliance/service/control/
    forwarder/delivery/ forwarder/targets/ integration/examples/ spool/fs/)
set(extended_group_starts
    forwarder/targets/ forwarder/targets/nats/ forwarder/targets/sql/
    integration/delivery/ integration/gateway/ integration/nats/ integration/sources/)
set(fault_group_starts spool/format/ spool/sqlite/)

# These files are compiled alone. So is each that replaces a C function, because that affects the whole executable.
set(ungrouped_tests
    spool_spool_crash_test spool_index_crash_test  # optimized
    spool_pack_crash_test                          # likewise
    spool_posix_file_system_test                   # executes itself
    crypto_independent_reader_test                 # uses nothing of holdfast
    forwarder_target_contract_test                 # defines a function that a header declares
    forwarder_certification_test                   # defines an operator for a type of the product
    forwarder_fault_proxy_test                     # its Fault is not that of the simulated disk
    appliance_stream_check_test                    # shares a suite's name with its neighbour
    appliance_source_history_test                  # likewise
    spool_payload_field_test)                      # likewise

# Sets `test_programs`, file_of_PROGRAM and module_of_PROGRAM.
macro(find_test_programs)
  file(GLOB_RECURSE files CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} *_test.cc)
  foreach(file ${files})
    cmake_path(GET file STEM program)
    set(module house)
    if(file MATCHES "^([^/]+)/")
      set(module ${CMAKE_MATCH_1})
      set(program ${module}_${program})
    endif()
    set(file_of_${program} ${file})
    set(module_of_${program} ${module})
    list(APPEND test_programs ${program})
  endforeach()
endmacro()

# Sets `test_groups`, tier_of_PROGRAM, group_of_PROGRAM, files_of_GROUP, module_of_GROUP and has_faults_GROUP.
macro(find_test_groups)
  foreach(program ${test_programs})
    set(file ${file_of_${program}})
    set(module ${module_of_${program}})
    set(tier default)
    if(DEFINED slow_programs_of_${program})
      set(tier extended)
    endif()
    # A fault test fails steps of the simulated disk, and is linked for speed. Tests of keys keep guarded memory.
    file(READ ${file} text)
    set(has_faults OFF)
    set(starts ${${tier}_group_starts})
    set(suffix "")
    if(text MATCHES "fail_(at|next)\\(" AND NOT program MATCHES "^(crypto|integration)_|_key")
      set(has_faults ON)
      set(starts ${fault_group_starts})
      set(suffix _faults)
    endif()
    set(group ${module})
    foreach(start ${starts})
      if(start MATCHES "^${module}/" AND file STRGREATER start)
        string(REGEX REPLACE "/$" "" group ${start})
      endif()
    endforeach()
    set(group ${tier}_${group}${suffix})
    holdfast_is_compiled_alone(tests/${file} alone)
    if(alone OR NOT "$CACHE{CMAKE_UNITY_BUILD}" OR text MATCHES "\nextern \"C\"" OR program IN_LIST ungrouped_tests)
      set(group ${program})
    endif()
    string(MAKE_C_IDENTIFIER ${group}_group group)
    set(tier_of_${program} ${tier})
    set(group_of_${program} ${group})
    set(module_of_${group} ${module})
    set(has_faults_${group} ${has_faults})
    list(APPEND files_of_${group} ${file})
    list(APPEND test_groups ${group})
  endforeach()
  list(REMOVE_DUPLICATES test_groups)
endmacro()

function(add_group_executable group)
  set(files ${files_of_${group}})
  if(NOT files MATCHES ";")
    add_executable(${group} ${files})
    return()
  endif()
  set(joined ${CMAKE_CURRENT_BINARY_DIR}/${group}.cxx)
  add_custom_command(OUTPUT ${joined} DEPENDS ${files} join_files.cmake VERBATIM
                     COMMAND ${CMAKE_COMMAND} "-DFILES=${files}" -DOUTPUT=${joined}
                             -P ${CMAKE_CURRENT_SOURCE_DIR}/join_files.cmake)
  add_executable(${group} ${joined})
  set(joined_sources ${joined_sources} ${joined} PARENT_SCOPE)
  # After #line, GCC takes a file for a header, and would warn about its file-local types.
  target_compile_options(${group} PRIVATE $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>)
endfunction()

function(add_program_links)
  file(GLOB earlier LIST_DIRECTORIES false ${CMAKE_CURRENT_BINARY_DIR}/*_test)
  foreach(link ${earlier})
    cmake_path(GET link FILENAME program)
    if(NOT program IN_LIST test_programs)
      file(REMOVE ${link})
    endif()
  endforeach()
  foreach(program ${test_programs})
    add_custom_target(${program})
    add_dependencies(${program} ${group_of_${program}})
    file(CREATE_LINK ${group_of_${program}} ${CMAKE_CURRENT_BINARY_DIR}/${program} SYMBOLIC)
  endforeach()
endfunction()
