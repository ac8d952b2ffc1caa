# cmake -DFILES=LIST -DOUTPUT=FILE -P join_files.cmake
# Joins test files into one source. Each gets a namespace of its own, because their file-local names may clash.
set(joined "")
foreach(file ${FILES})
  file(READ ${CMAKE_CURRENT_LIST_DIR}/${file} text)
  cmake_path(GET file STEM name)
  string(REPLACE "\nnamespace holdfast {\n" "\nnamespace holdfast::${name} {\n" text "${text}")
  string(APPEND joined "#line 1 \"tests/${file}\"\n${text}")
endforeach()
file(WRITE ${OUTPUT} "${joined}")
